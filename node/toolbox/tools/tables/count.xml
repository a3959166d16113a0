<tool id="Count1" name="Count" version="1.0.3" profile="24.2">
  <description>occurrences of each record</description>
  <macros>
    <import>../shared/citations.xml</import>
    <import>../shared/text.xml</import>
  </macros>
  <edam_operations>
    <edam_operation>operation_3438</edam_operation>
  </edam_operations>
  <required_files>
    <include path="count.awk"/>
  </required_files>
  <command detect_errors="exit_code"><![CDATA[
#set $delimiters = {'T': '\t', 'Sp': ' ', 'Dt': '.', 'C': ',', 'D': '-', 'U': '_', 'P': '|'}
#set $orders = {'value': '-k 2', 'largest': '-k 1,1nr -k 2r', 'smallest': '-k 1,1n -k 2'}
#set $delimiter_code = str($delim)
@AWK_WITH_FIELDS@ -v columns='$column' -v joint='${delimiters[$delimiter_code]}' -f '$__tool_directory__/count.awk' lines.txt > counts.tabular &&
LC_ALL=C sort -S 200M -t "\$(printf '\t')" ${orders[str($sorting)]} counts.tabular > '$out_file1' &&
others=\$(LC_ALL=C grep -a -c -E '^(\#|[[:space:]]*\$)' -- '$input' || true) &&
if [ "\$others" -gt 0 ] ; then
  echo "The counts include \$others comment or blank line(s). To omit them, remove them with Select first." ;
fi
  ]]></command>
  <inputs>
    <param name="input" type="data" format="tabular" label="from dataset"/>
    <param name="column" type="data_column" data_ref="input" multiple="true" label="Count occurrences of values in column(s)" help="With several columns, combinations of their values are counted."/>
    <param name="delim" type="select" label="Delimited by">
      <option value="T">Tab</option>
      <option value="Sp">Whitespace</option>
      <option value="Dt">Dot</option>
      <option value="C">Comma</option>
      <option value="D">Dash</option>
      <option value="U">Underscore</option>
      <option value="P">Pipe</option>
    </param>
    <param name="sorting" type="select" label="How should the results be sorted?">
      <option value="value">By the values</option>
      <option value="largest">With the most common values first</option>
      <option value="smallest">With the rarest values first</option>
    </param>
  </inputs>
  <outputs>
    <data name="out_file1" format="tabular" label="${tool.name} on ${on_string}"/>
  </outputs>
  <tests>
    <test expect_num_outputs="1">
      <param name="input" value="table.tabular" ftype="tabular"/>
      <param name="column" value="1"/>
      <param name="sorting" value="largest"/>
      <output name="out_file1" ftype="tabular">
        <assert_contents>
          <has_n_lines n="5"/>
          <has_text_matching expression="^2\tchr2\n2\tchr1\n1\tchr10\n1\t#chrom\n1\t# a remark\n$"/>
        </assert_contents>
      </output>
    </test>
    <test expect_num_outputs="1">
      <param name="input" value="left.tabular" ftype="tabular"/>
      <param name="column" value="1,3"/>
      <output name="out_file1">
        <assert_contents>
          <has_n_lines n="6"/>
          <has_line line="1&#9;b&#9;green"/>
        </assert_contents>
      </output>
    </test>
  </tests>
  <help format="markdown"><![CDATA[
**What it does**

Counts how often each value of a column occurs, or each combination of values of several columns. Every line of the
output is a count, a tab and the values. Every line counts, including headers and comments. A line that lacks
the column has an empty value.
  ]]></help>
  <expand macro="cite_awk"/>
</tool>
