<tool id="Paste1" name="Paste" version="1.0.0" profile="21.05">
  <description>two files side by side</description>
  <macros>
    <import>../shared/citations.xml</import>
  </macros>
  <required_files>
    <include path="check-rows.sh"/>
  </required_files>
  <command detect_errors="exit_code"><![CDATA[
#set $delimiters = {'T': '\\t', 'Dt': '.', 'C': ',', 'D': '-', 'U': '_', 'P': '|', 'Sp': ' '}
sh '$__tool_directory__/../shared/without-cr.sh' '$input1' first.txt &&
sh '$__tool_directory__/../shared/without-cr.sh' '$input2' second.txt &&
sh '$__tool_directory__/check-rows.sh' first.txt second.txt &&
paste -d '${delimiters[str($delimiter)]}' first.txt second.txt > '$out_file1'
  ]]></command>
  <inputs>
    <param name="input1" type="data" format="txt" label="Paste"/>
    <param name="input2" type="data" format="txt" label="and"/>
    <param name="delimiter" type="select" label="Delimit by">
      <option value="T">Tab</option>
      <option value="Dt">Dot</option>
      <option value="C">Comma</option>
      <option value="D">Dash</option>
      <option value="U">Underscore</option>
      <option value="P">Pipe</option>
      <option value="Sp">Space</option>
    </param>
  </inputs>
  <outputs>
    <data name="out_file1" format_source="input1" metadata_source="input1"/>
  </outputs>
  <tests>
    <test expect_num_outputs="1">
      <param name="input1" value="left.tabular" ftype="tabular"/>
      <param name="input2" value="right.tabular" ftype="tabular"/>
      <param name="delimiter" value="T"/>
      <output name="out_file1" file="expected/pasted.tabular" ftype="tabular">
        <assert_contents>
          <has_size size="85"/>
        </assert_contents>
      </output>
    </test>
    <test expect_num_outputs="1">
      <param name="input1" value="names.txt" ftype="txt"/>
      <param name="input2" value="names.txt" ftype="txt"/>
      <param name="delimiter" value="P"/>
      <output name="out_file1" file="expected/pasted_pipe.txt" ftype="txt">
        <assert_contents>
          <has_size size="22"/>
        </assert_contents>
      </output>
    </test>
    <test expect_num_outputs="1">
      <param name="input1" value="rows.tabular" ftype="tabular"/>
      <param name="input2" value="names.txt" ftype="txt"/>
      <param name="delimiter" value="Sp"/>
      <output name="out_file1" file="expected/pasted_uneven.tabular" ftype="tabular">
        <assert_contents>
          <has_size size="64"/>
        </assert_contents>
      </output>
    </test>
    <test expect_num_outputs="1">
      <param name="input1" value="marks.bed" ftype="bed"/>
      <param name="input2" value="marks.bed" ftype="bed"/>
      <param name="delimiter" value="C"/>
      <output name="out_file1" ftype="bed">
        <assert_contents>
          <has_n_lines n="4"/>
        </assert_contents>
      </output>
    </test>
    <test expect_failure="true">
      <param name="input1" value="left.tabular" ftype="tabular"/>
    </test>
  </tests>
  <help><![CDATA[
**What it does**

Joins two datasets side by side, line by line. The shorter dataset is continued with empty lines, not with empty columns.
  ]]></help>
  <expand macro="cite_coreutils"/>
</tool>
