<tool id="Convert characters1" name="Convert" version="1.0.1" profile="21.05">
  <description>delimiters to TAB</description>
  <macros>
    <import>../shared/citations.xml</import>
  </macros>
  <command detect_errors="exit_code"><![CDATA[
$__table_program__ convert '$input' '$out_file1' '$parameters'
  ]]></command>
  <configfiles>
    <inputs name="parameters"/>
  </configfiles>
  <inputs>
    <param name="convert_from" type="select" label="Convert all">
      <option value="s">Whitespaces</option>
      <option value="T">Tabs</option>
      <option value="Dt">Dots</option>
      <option value="C">Commas</option>
      <option value="D">Dashes</option>
      <option value="U">Underscores</option>
      <option value="P">Pipes</option>
      <option value="Co">Colons</option>
      <option value="Sc">Semicolons</option>
    </param>
    <param name="input" type="data" format="txt" label="in Dataset"/>
    <param name="strip" type="boolean" checked="true" label="Strip leading and trailing whitespaces"/>
    <param name="condense" type="boolean" checked="true" label="Condense consecutive delimiters in one TAB"/>
  </inputs>
  <outputs>
    <data name="out_file1" format="tabular"/>
  </outputs>
  <tests>
    <test expect_num_outputs="1">
      <param name="convert_from" value="s"/>
      <param name="input" value="odd.txt" ftype="txt"/>
      <param name="strip" value="true"/>
      <param name="condense" value="true"/>
      <output name="out_file1" file="expected/converted.tabular" ftype="tabular">
        <assert_contents>
          <has_size size="48"/>
        </assert_contents>
      </output>
    </test>
    <test expect_num_outputs="1">
      <param name="convert_from" value="s"/>
      <param name="input" value="odd.txt" ftype="txt"/>
      <param name="strip" value="false"/>
      <param name="condense" value="false"/>
      <output name="out_file1" file="expected/converted_blanks.tabular" ftype="tabular">
        <assert_contents>
          <has_size size="50"/>
        </assert_contents>
      </output>
    </test>
    <test expect_num_outputs="1">
      <param name="convert_from" value="D"/>
      <param name="input" value="odd.txt" ftype="txt"/>
      <param name="strip" value="false"/>
      <param name="condense" value="true"/>
      <output name="out_file1" ftype="tabular">
        <assert_contents>
          <has_line line="&#9;version&#9;end"/>
          <has_line line="naïve  café "/>
          <has_n_lines n="5"/>
        </assert_contents>
      </output>
    </test>
    <test expect_num_outputs="1">
      <param name="convert_from" value="Dt"/>
      <param name="input" value="table.tabular" ftype="tabular"/>
      <output name="out_file1" ftype="tabular">
        <assert_contents>
          <has_line line="chr1&#9;10&#9;alpha&#9;1&#9;5"/>
        </assert_contents>
      </output>
    </test>
    <test expect_num_outputs="1">
      <param name="convert_from" value="P"/>
      <param name="input" value="expected/pasted_pipe.txt" ftype="txt"/>
      <output name="out_file1" ftype="tabular">
        <assert_contents>
          <has_line line="r38&#9;r38"/>
        </assert_contents>
      </output>
    </test>
    <test expect_failure="true">
      <param name="convert_from" value="X"/>
      <param name="input" value="odd.txt" ftype="txt"/>
    </test>
  </tests>
  <help><![CDATA[
**What it does**

Turns every delimiter of the chosen kind into a tab.
  ]]></help>
  <expand macro="cite_galaxy"/>
</tool>
