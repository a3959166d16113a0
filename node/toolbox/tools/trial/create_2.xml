<tool id="create_2" name="Create two datasets" version="1.0.0" profile="21.05">
  <description>for trying out a tool with two outputs</description>
  <macros>
    <import>../shared/citations.xml</import>
  </macros>
  <command><![CDATA[
echo 1 > '$out_file1' && echo 2 > '$out_file2' && sleep '$sleep_time'
  ]]></command>
  <inputs>
    <param name="sleep_time" type="integer" value="0" min="0" label="Sleep" help="Seconds to wait after the datasets are written."/>
  </inputs>
  <outputs>
    <data name="out_file1" format="txt"/>
    <data name="out_file2" format="txt"/>
  </outputs>
  <tests>
    <test expect_num_outputs="2">
      <param name="sleep_time" value="0"/>
      <output name="out_file1" ftype="txt">
        <assert_contents>
          <has_line line="1"/>
          <has_size size="2"/>
        </assert_contents>
      </output>
      <output name="out_file2" ftype="txt">
        <assert_contents>
          <has_line line="2"/>
          <has_size size="2"/>
        </assert_contents>
      </output>
    </test>
    <test expect_failure="true">
      <param name="sleep_time" value="many"/>
    </test>
  </tests>
  <help>Creates two small datasets without any input dataset.</help>
  <expand macro="cite_coreutils"/>
</tool>
