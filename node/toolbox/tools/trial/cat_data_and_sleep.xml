<tool id="cat_data_and_sleep" name="Concatenate datasets (with sleep)" version="0.1.0" profile="21.05">
  <description>tail-to-head</description>
  <macros>
    <import>../shared/citations.xml</import>
  </macros>
  <command><![CDATA[
cat -- '$input1' #for $query in $queries# '${query.input2}' #end for# > '$out_file1' && sleep '$sleep_time'
  ]]></command>
  <inputs>
    <param name="sleep_time" type="integer" value="0" min="0" label="Sleep" help="Seconds to wait after the datasets are written."/>
    <param name="input1" type="data" format="data" label="Concatenate Dataset"/>
    <repeat name="queries" title="Dataset">
      <param name="input2" type="data" format="data" label="Select"/>
    </repeat>
  </inputs>
  <outputs>
    <data name="out_file1" format_source="input1" metadata_source="input1"/>
  </outputs>
  <tests>
    <test expect_num_outputs="1">
      <param name="sleep_time" value="0"/>
      <param name="input1" value="names.txt" ftype="txt"/>
      <param name="queries_0|input2" value="left.tabular" ftype="tabular"/>
      <param name="queries_1|input2" value="names.txt" ftype="txt"/>
      <output name="out_file1" file="expected/concatenated.txt" ftype="txt">
        <assert_contents>
          <has_size size="67"/>
        </assert_contents>
      </output>
    </test>
    <test expect_num_outputs="1">
      <param name="sleep_time" value="1"/>
      <param name="input1" value="left.tabular" ftype="tabular"/>
      <output name="out_file1" file="left.tabular" ftype="tabular">
        <assert_contents>
          <has_size size="45"/>
        </assert_contents>
      </output>
    </test>
    <test expect_failure="true">
      <param name="sleep_time" value="-1"/>
      <param name="input1" value="left.tabular" ftype="tabular"/>
    </test>
  </tests>
  <help>Concatenates datasets and then waits. Use it to test what happens while a job runs.</help>
  <expand macro="cite_coreutils"/>
</tool>
