<tool id="Filter1" name="Filter" version="1.1.1" profile="24.2">
  <description>data on any column using simple expressions</description>
  <macros>
    <import>../shared/citations.xml</import>
  </macros>
  <edam_operations>
    <edam_operation>operation_3695</edam_operation>
  </edam_operations>
  <command detect_errors="exit_code"><![CDATA[
$__table_program__ filter '$input' '$out_file1' '$parameters' '$column_types'
  ]]></command>
  <configfiles>
    <inputs name="parameters"/>
    <configfile name="column_types">${input.metadata.column_types or ''}</configfile>
  </configfiles>
  <inputs>
    <param name="input" type="data" format="tabular" label="Filter" help="A dataset with columns separated by tabs."/>
    <param name="cond" type="text" value="c1=='chr22'" label="With following condition" help="Columns are c1, c2, … Put text in quotes, and use == to test equality. See below.">
      <sanitizer sanitize="false"/>
      <validator type="empty_field" message="A condition is needed."/>
    </param>
    <param name="header_lines" type="integer" value="0" min="0" label="Number of header lines to skip" help="They are kept at the top and not compared."/>
  </inputs>
  <outputs>
    <data name="out_file1" format_source="input" metadata_source="input" label="${tool.name} on ${on_string}"/>
  </outputs>
  <tests>
    <test expect_num_outputs="1">
      <param name="input" value="table.tabular" ftype="tabular"/>
      <param name="cond" value="c1=='chr1' and c2>50"/>
      <output name="out_file1" ftype="tabular">
        <assert_contents>
          <has_n_lines n="1"/>
          <has_line line="chr1&#9;200&#9;beta&#9;2"/>
        </assert_contents>
      </output>
      <assert_stdout>
        <has_text text="Kept 1 of 5 lines"/>
      </assert_stdout>
    </test>
    <test expect_num_outputs="1">
      <param name="input" value="table.tabular" ftype="tabular"/>
      <param name="cond" value="c1 in (&quot;chr2&quot;, 'chr10') and not c4 &lt; 0"/>
      <param name="header_lines" value="1"/>
      <output name="out_file1">
        <assert_contents>
          <has_n_lines n="2"/>
          <has_line line="#chrom&#9;start&#9;gene&#9;score"/>
          <has_line line="chr2&#9;45&#9;epsilon&#9;12"/>
        </assert_contents>
      </output>
    </test>
    <test expect_num_outputs="1">
      <param name="input" value="table.tabular" ftype="tabular"/>
      <param name="cond" value="c3 == 'x&quot;; system(&quot;touch escaped&quot;); &quot;' or len(c3) > 5 and c3.startswith('eps')"/>
      <output name="out_file1">
        <assert_contents>
          <has_n_lines n="1"/>
          <has_text text="epsilon"/>
        </assert_contents>
      </output>
    </test>
    <test expect_num_outputs="1">
      <param name="input" value="odd_numbers.tabular" ftype="tabular"/>
      <param name="cond" value="c2>4"/>
      <output name="out_file1">
        <assert_contents>
          <has_n_lines n="2"/>
          <has_line line="b&#9;inf"/>
          <has_line line="e&#9;5"/>
        </assert_contents>
      </output>
      <assert_stdout>
        <has_text text="Kept 2 of 6 lines"/>
        <has_text text="Skipped 1 invalid line(s)"/>
      </assert_stdout>
    </test>
    <test expect_failure="true" expect_exit_code="1">
      <param name="input" value="table.tabular" ftype="tabular"/>
      <param name="cond" value="__import__('os').system('id')"/>
      <assert_stderr>
        <has_text text="is not known"/>
      </assert_stderr>
    </test>
  </tests>
  <help format="markdown"><![CDATA[
**What it does**

Keeps the lines of a table for which a condition is true.

- Columns are **c1**, **c2** and so on. Put text in single or double quotes.
- `==` is equal, `!=` is not equal; `<`, `<=`, `>` and `>=` compare order. `1 < c2 < 40` also works.
- `and`, `or`, `not` and brackets join conditions.
- `c1 in ('chr1', 'chr2')` tests for one of several values, `'x' in c3` for a substring.
- The condition is a Python expression. It may use `+ - * / // % **`, the methods of text and lists, and these
  functions: `abs all any bin bool ceil chr divmod exp float floor format hex int len list log log2 log10 map max min
  oct ord pow range reversed round set sorted sqrt str sum type`.

A column is read as numbers where it is compared with a number, and as text where it is compared with quoted text, so
`c2=='NA' or c2<0.05` works. Lines on which the condition cannot be tested, such as those with `NA` for a number, are
omitted and counted. The job fails if that is true of every line, or if a number has a decimal comma. Blank lines and
lines that begin with `#` are omitted too, except for header lines.

**Examples**

- `c1=='chr22'` keeps lines whose first column is chr22
- `c3-c2 < 1000 and c6=='+'` keeps intervals shorter than 1000 bases on the forward strand
- `abs(c4) >= 2` keeps lines whose fourth column is at least 2, whatever its sign
- `len(c2.split(',')) == 3` keeps lines whose second column lists three values
  ]]></help>
  <expand macro="cite_galaxy"/>
</tool>
