<tool id="cat_list" name="Concatenate multiple datasets" version="1.0.0" profile="21.05">
  <description>tail-to-head</description>
  <macros>
    <import>../shared/citations.xml</import>
  </macros>
  <command><![CDATA[
cat -- #for $one in $input1# '$one' #end for# > '$out_file1'
  ]]></command>
  <inputs>
    <param name="input1" type="data" format="data" multiple="true" label="Concatenate Dataset"/>
  </inputs>
  <outputs>
    <data name="out_file1" format_source="input1" metadata_source="input1"/>
  </outputs>
  <tests>
    <test expect_num_outputs="1">
      <param name="input1" value="right.tabular,left.tabular" ftype="tabular"/>
      <output name="out_file1" file="expected/listed.tabular" ftype="tabular">
        <assert_contents>
          <has_size size="83"/>
        </assert_contents>
      </output>
    </test>
    <test expect_num_outputs="1">
      <param name="input1" value="left.tabular" ftype="tabular"/>
      <output name="out_file1" file="left.tabular" ftype="tabular">
        <assert_contents>
          <has_size size="45"/>
        </assert_contents>
      </output>
    </test>
    <test expect_failure="true">
    </test>
  </tests>
  <help>Concatenates the chosen datasets in their order.</help>
  <expand macro="cite_coreutils"/>
</tool>
