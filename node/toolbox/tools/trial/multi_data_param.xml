<tool id="multi_data_param" name="Multiple datasets in two parameters" version="0.1.0" profile="21.05">
  <description>for testing parameters that accept several datasets</description>
  <macros>
    <import>../shared/citations.xml</import>
  </macros>
  <command><![CDATA[
cat -- #for $one in $f1# '$one' #end for# > '$out1' && cat -- #for $one in $f2# '$one' #end for# > '$out2'
  ]]></command>
  <inputs>
    <param name="f1" type="data" format="txt" multiple="true" min="1" label="Data 1"/>
    <param name="f2" type="data" format="txt" multiple="true" label="Data 2"/>
    <conditional name="advanced">
      <param name="full" type="select" label="Parameter Settings">
        <option value="no">Use defaults</option>
        <option value="yes">Full parameter list</option>
      </param>
      <when value="no"/>
      <when value="yes">
        <param name="advanced_threshold" type="integer" value="8" label="Threshold"/>
      </when>
    </conditional>
  </inputs>
  <outputs>
    <data name="out1" format="txt"/>
    <data name="out2" format="txt"/>
  </outputs>
  <tests>
    <test expect_num_outputs="2">
      <param name="f1" value="names.txt,left.tabular,names.txt" ftype="txt"/>
      <param name="f2" value="right.tabular" ftype="tabular"/>
      <output name="out1" file="expected/concatenated.txt" ftype="txt">
        <assert_contents>
          <has_size size="67"/>
        </assert_contents>
      </output>
      <output name="out2" file="right.tabular" ftype="txt">
        <assert_contents>
          <has_size size="38"/>
        </assert_contents>
      </output>
    </test>
    <test expect_num_outputs="2">
      <param name="f1" value="names.txt" ftype="txt"/>
      <param name="f2" value="right.tabular,left.tabular" ftype="tabular"/>
      <param name="advanced|full" value="yes"/>
      <param name="advanced|advanced_threshold" value="3"/>
      <output name="out1" file="names.txt" ftype="txt">
        <assert_contents>
          <has_size size="11"/>
        </assert_contents>
      </output>
      <output name="out2" file="expected/listed.tabular" ftype="txt">
        <assert_contents>
          <has_size size="83"/>
        </assert_contents>
      </output>
    </test>
  </tests>
  <help>Concatenates two groups of datasets into two new ones.</help>
  <expand macro="cite_coreutils"/>
</tool>
