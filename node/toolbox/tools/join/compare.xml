<tool id="comp1" name="Compare two Datasets" version="1.0.2" profile="24.2">
  <description>to find common or distinct rows</description>
  <macros>
    <import>../shared/citations.xml</import>
  </macros>
  <edam_operations>
    <edam_operation>operation_2424</edam_operation>
  </edam_operations>
  <required_files>
    <include path="compare.awk"/>
  </required_files>
  <command detect_errors="exit_code"><![CDATA[
sh '$__tool_directory__/../shared/without-cr.sh' '$input1' input1.txt &&
sh '$__tool_directory__/../shared/without-cr.sh' '$input2' input2.txt &&
## Most tables have neither accents nor spaces around cells, and are compared as they are.
if LC_ALL=C grep -a -q -P '[\x80-\xff]| (?![^\t])|(?<![^\t]) ' input1.txt input2.txt ; then
  $__table_program__ keyed input1.txt keyed1.txt '$field1' && $__table_program__ keyed input2.txt keyed2.txt '$field2' &&
  source=keyed key1=1 key2=1 ;
else [ \$? -eq 1 ] && source=input key1='$field1' key2='$field2' ; fi &&
LC_ALL=C sort -S 200M -t "\$(printf '\t')" -k "\$key1,\$key1" -o first.tabular "\$source"1.txt &&
LC_ALL=C sort -S 200M -t "\$(printf '\t')" -k "\$key2,\$key2" -u -o second.tabular "\$source"2.txt &&
LC_ALL=C awk -v field1="\$key1" -v field2="\$key2" -v source="\$source" -v mode='$mode' -v first=first.tabular -v second=second.tabular
  -f '$__tool_directory__/compare.awk' first.tabular > '$out_file1' &&
if [ \$(head -n 2 '$out_file1' | wc -l) -eq 2 ] && ! LC_ALL=C sort -C -t "\$(printf '\t')" -k '$field1,$field1' input1.txt ; then
  echo "The rows, including any header, are sorted by column $field1 instead of keeping their order." ;
fi
  ]]></command>
  <inputs>
    <param name="input1" type="data" format="tabular" label="Compare"/>
    <param name="field1" type="data_column" data_ref="input1" label="Using column"/>
    <param name="input2" type="data" format="tabular" label="against"/>
    <param name="field2" type="data_column" data_ref="input2" label="and column"/>
    <param name="mode" type="select" label="To find">
      <option value="N">Matching rows of 1st dataset</option>
      <option value="V">Non Matching rows of 1st dataset</option>
    </param>
  </inputs>
  <outputs>
    <data name="out_file1" format_source="input1" metadata_source="input1" label="${tool.name} on ${on_string}"/>
  </outputs>
  <tests>
    <test expect_num_outputs="1">
      <param name="input1" value="left.tabular" ftype="tabular"/>
      <param name="field1" value="3"/>
      <param name="input2" value="right.tabular" ftype="tabular"/>
      <param name="field2" value="1"/>
      <param name="mode" value="N"/>
      <output name="out_file1" ftype="tabular">
        <assert_contents>
          <has_n_lines n="4"/>
          <has_line line="A&#9;5&#9;red"/>
        </assert_contents>
      </output>
    </test>
    <test expect_num_outputs="1">
      <param name="input1" value="left.tabular" ftype="tabular"/>
      <param name="field1" value="3"/>
      <param name="input2" value="right.tabular" ftype="tabular"/>
      <param name="field2" value="1"/>
      <param name="mode" value="V"/>
      <output name="out_file1">
        <assert_contents>
          <has_n_lines n="2"/>
          <has_line line="b&#9;4&#9;green"/>
          <has_line line="d"/>
        </assert_contents>
      </output>
    </test>
  </tests>
  <help format="markdown"><![CDATA[
**What it does**

Finds the rows of the first dataset whose value in a column is, or is not, found in a column of the second. Only rows of
the first dataset are written, each once and sorted by that column. A missing cell counts as an empty one.
  ]]></help>
  <expand macro="cite_awk"/>
</tool>
