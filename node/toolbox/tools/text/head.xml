<tool id="head" name="Select first lines" version="1.0.0" profile="21.05" hidden="true">
  <description>from a dataset</description>
  <macros>
    <import>../shared/citations.xml</import>
  </macros>
  <command><![CDATA[
head -n '$lineNum' -- '$input' > '$out_file1'
  ]]></command>
  <inputs>
    <param name="input" type="data" format="txt" label="File to select"/>
    <param name="lineNum" type="integer" value="10" min="0" label="Number of lines"/>
  </inputs>
  <outputs>
    <data name="out_file1" format_source="input" metadata_source="input"/>
  </outputs>
  <tests>
    <test expect_num_outputs="1">
      <param name="input" value="left.tabular" ftype="tabular"/>
      <param name="lineNum" value="2"/>
      <output name="out_file1" file="expected/first_two.tabular" ftype="tabular">
        <assert_contents>
          <has_size size="17"/>
        </assert_contents>
      </output>
    </test>
    <test expect_num_outputs="1">
      <param name="input" value="rows.tabular" ftype="tabular"/>
      <param name="lineNum" value="100"/>
      <output name="out_file1" file="rows.tabular" ftype="tabular">
        <assert_contents>
          <has_size size="50"/>
        </assert_contents>
      </output>
    </test>
    <test expect_num_outputs="1">
      <param name="input" value="left.tabular" ftype="tabular"/>
      <param name="lineNum" value="0"/>
      <output name="out_file1" ftype="tabular">
        <assert_contents>
          <has_size size="0"/>
        </assert_contents>
      </output>
    </test>
    <test expect_failure="true">
      <param name="input" value="left.tabular" ftype="tabular"/>
      <param name="lineNum" value="-1"/>
    </test>
  </tests>
  <help>Writes the given number of lines from the beginning of a dataset.</help>
  <expand macro="cite_coreutils"/>
</tool>
