<tool id="sort1" name="Sort" version="1.2.0" profile="21.05">
  <description>data in ascending or descending order</description>
  <macros>
    <import>../shared/citations.xml</import>
    <xml name="options">
      <option value="num">Numerical sort</option>
      <option value="gennum">General numeric sort</option>
      <option value="alpha">Alphabetical sort</option>
    </xml>
    <xml name="orders">
      <option value="DESC">Descending order</option>
      <option value="ASC">Ascending order</option>
    </xml>
  </macros>
  <edam_operations>
    <edam_operation>operation_3802</edam_operation>
  </edam_operations>
  <command detect_errors="exit_code"><![CDATA[
#set $flags = {'num': 'n', 'gennum': 'g', 'alpha': '', 'DESC': 'r', 'ASC': ''}
#set $columns = [($column, $style, $order)] + [($one.other_column, $one.other_style, $one.other_order) for $one in $column_set]
#set $keys = ['%s,%s%s%s' % ($one[0], $one[0], $flags[str($one[1])], $flags[str($one[2])]) for $one in $columns]
$__table_program__ sort '$input' '$out_file1' '$header_lines'
#for $key in $keys
  '$key'
#end for
  ]]></command>
  <inputs>
    <param name="input" type="data" format="tabular" label="Sort Dataset"/>
    <param name="column" type="data_column" data_ref="input" accept_default="true" label="on column"/>
    <param name="style" type="select" label="with flavor">
      <expand macro="options"/>
    </param>
    <param name="order" type="select" label="everything in">
      <expand macro="orders"/>
    </param>
    <repeat name="column_set" title="Column selection">
      <param name="other_column" type="data_column" data_ref="input" accept_default="true" label="on column"/>
      <param name="other_style" type="select" label="with flavor">
        <expand macro="options"/>
      </param>
      <param name="other_order" type="select" label="everything in">
        <expand macro="orders"/>
      </param>
    </repeat>
    <param name="header_lines" type="integer" value="0" min="0" label="Number of header lines to skip" help="Header lines stay at the top."/>
  </inputs>
  <outputs>
    <data name="out_file1" format_source="input" metadata_source="input"/>
  </outputs>
  <tests>
    <test expect_num_outputs="1">
      <param name="input" value="rows.tabular" ftype="tabular"/>
      <param name="column" value="2"/>
      <param name="style" value="num"/>
      <param name="order" value="DESC"/>
      <param name="header_lines" value="1"/>
      <output name="out_file1" file="expected/sorted_by_number.tabular" ftype="tabular">
        <assert_contents>
          <has_size size="49"/>
        </assert_contents>
      </output>
    </test>
    <test expect_num_outputs="1">
      <param name="input" value="rows.tabular" ftype="tabular"/>
      <param name="column" value="3"/>
      <param name="style" value="gennum"/>
      <param name="order" value="ASC"/>
      <param name="header_lines" value="1"/>
      <output name="out_file1" file="expected/sorted_by_scientific.tabular" ftype="tabular">
        <assert_contents>
          <has_size size="49"/>
        </assert_contents>
      </output>
    </test>
    <test expect_num_outputs="1">
      <param name="input" value="left.tabular" ftype="tabular"/>
      <param name="column" value="1"/>
      <param name="style" value="alpha"/>
      <param name="order" value="ASC"/>
      <param name="column_set_0|other_column" value="2"/>
      <param name="column_set_0|other_style" value="num"/>
      <param name="column_set_0|other_order" value="DESC"/>
      <output name="out_file1" file="expected/sorted_by_two.tabular" ftype="tabular">
        <assert_contents>
          <has_size size="45"/>
        </assert_contents>
      </output>
    </test>
    <test expect_num_outputs="1">
      <param name="input" value="left.tabular" ftype="tabular"/>
      <param name="column" value="3"/>
      <param name="style" value="alpha"/>
      <param name="order" value="ASC"/>
      <output name="out_file1" file="expected/sorted_ties.tabular" ftype="tabular">
        <assert_contents>
          <has_size size="45"/>
        </assert_contents>
      </output>
    </test>
    <test expect_failure="true">
      <param name="input" value="left.tabular" ftype="tabular"/>
      <param name="column" value="first"/>
      <param name="style" value="alpha"/>
      <param name="order" value="ASC"/>
    </test>
  </tests>
  <help><![CDATA[
**What it does**

Sorts the lines of a tab-separated dataset by one column or more. Ties are sorted by the whole line. Lines that begin
with # go to the top, and blank lines are omitted.

- *Numerical sort* compares numbers, also in scientific notation (1e-5). Missing values, such as NA or an empty cell,
  come last in both orders. Other text counts as 0
- *General numeric sort* treats every cell without a number as smaller than all numbers
- *Alphabetical sort* compares character by character, and ignores case in ascending order
  ]]></help>
  <expand macro="cite_galaxy"/>
</tool>
