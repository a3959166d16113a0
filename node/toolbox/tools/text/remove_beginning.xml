<tool id="Remove beginning1" name="Remove beginning" version="1.0.0" profile="24.2">
  <description>of a file</description>
  <macros>
    <import>../shared/citations.xml</import>
  </macros>
  <edam_operations>
    <edam_operation>operation_3695</edam_operation>
  </edam_operations>
  <command detect_errors="exit_code"><![CDATA[
tail -n +${int(str($num_lines)) + 1} -- '$input' > '$out_file1'
  ]]></command>
  <inputs>
    <param name="num_lines" type="integer" value="1" min="0" label="Remove first" help="lines"/>
    <param name="input" type="data" format="txt" label="from"/>
  </inputs>
  <outputs>
    <data name="out_file1" format_source="input" metadata_source="input" label="${tool.name} on ${on_string}"/>
  </outputs>
  <tests>
    <test expect_num_outputs="1">
      <param name="num_lines" value="5"/>
      <param name="input" value="table.tabular" ftype="tabular"/>
      <output name="out_file1" ftype="tabular">
        <assert_contents>
          <has_n_lines n="2"/>
          <has_text text="epsilon"/>
          <not_has_text text="delta"/>
        </assert_contents>
      </output>
    </test>
  </tests>
  <help format="markdown"><![CDATA[
**What it does**

Removes the given number of lines from the beginning of a dataset and keeps the rest.
  ]]></help>
  <expand macro="cite_coreutils"/>
</tool>
