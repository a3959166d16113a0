<tool id="addValue" name="Add column" version="1.0.0" profile="21.05">
  <description>to an existing dataset</description>
  <macros>
    <import>../shared/citations.xml</import>
  </macros>
  <edam_operations>
    <edam_operation>operation_3096</edam_operation>
  </edam_operations>
  <command detect_errors="exit_code"><![CDATA[
## The counter is text, so that it keeps leading zeros and any number of digits.
awk -v value='$exp' -v iterate='$iterate' '
  function successor(digits,   head, last) {
    head = substr(digits, 1, length(digits) - 1); last = substr(digits, length(digits));
    return last == "9" ? successor(head) "0" : head (last + 1);
  }
  { sub(/\r\$/, "") }
  iterate == "no" { print \$0 "\t" value; next }
  value ~ /^[0-9]+\$/ { print \$0 "\t" value; value = successor(value); next }
  { print \$0 "\t" value "-" (NR - 1) }
' '$input' > '$out_file1'
  ]]></command>
  <inputs>
    <param name="exp" type="text" value="1" label="Add this value"/>
    <param name="input" type="data" format="tabular" label="to Dataset"/>
    <param name="iterate" type="select" label="Iterate?">
      <option value="no">NO</option>
      <option value="yes">YES</option>
    </param>
  </inputs>
  <outputs>
    <data name="out_file1" format_source="input" metadata_source="input"/>
  </outputs>
  <tests>
    <test expect_num_outputs="1">
      <param name="exp" value="+"/>
      <param name="input" value="left.tabular" ftype="tabular"/>
      <param name="iterate" value="no"/>
      <output name="out_file1" file="expected/added.tabular" ftype="tabular">
        <assert_contents>
          <has_size size="57"/>
        </assert_contents>
      </output>
    </test>
    <test expect_num_outputs="1">
      <param name="exp" value="5"/>
      <param name="input" value="left.tabular" ftype="tabular"/>
      <param name="iterate" value="yes"/>
      <output name="out_file1" file="expected/added_numbers.tabular" ftype="tabular">
        <assert_contents>
          <has_size size="58"/>
        </assert_contents>
      </output>
    </test>
    <test expect_num_outputs="1">
      <param name="exp" value="a b"/>
      <param name="input" value="rows.tabular" ftype="tabular"/>
      <param name="iterate" value="yes"/>
      <output name="out_file1" file="expected/added_names.tabular" ftype="tabular">
        <assert_contents>
          <has_size size="79"/>
        </assert_contents>
      </output>
    </test>
    <test expect_num_outputs="1">
      <param name="exp" value="$(id)'; id; '"/>
      <param name="input" value="names.txt" ftype="tabular"/>
      <param name="iterate" value="no"/>
      <output name="out_file1" ftype="tabular">
        <assert_contents>
          <has_n_lines n="3"/>
          <not_has_text text="uid="/>
          <has_text_matching expression="(?m)^r7\t.*id.*id"/>
        </assert_contents>
      </output>
    </test>
  </tests>
  <help><![CDATA[
**What it does**

Adds a column with one value to every line. With *Iterate*, a number increases by one from line to line, and any other
value is numbered: x-0, x-1, …
  ]]></help>
  <expand macro="cite_awk"/>
</tool>
