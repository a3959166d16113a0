<tool id="tabular_to_csv" name="Convert tabular to CSV" version="1.0.0" profile="24.2" hidden="true">
  <description>with quotes where they are needed</description>
  <macros>
    <import>../shared/citations.xml</import>
  </macros>
  <edam_operations>
    <edam_operation>operation_0335</edam_operation>
  </edam_operations>
  <command detect_errors="exit_code"><![CDATA[
LC_ALL=C awk '
BEGIN { FS = "\t"; OFS = ","; ORS = "\r\n" }
{ sub(/\r\$/, "") }
\$0 == "" { print "\"\""; next }
{
  for (i = 1; i <= NF; i++) if (\$i ~ /[",]/) { gsub(/"/, "\"\"", \$i); \$i = "\"" \$i "\"" }
  \$1 = \$1;
  print
}
' '$tabular' > '$csv'
  ]]></command>
  <inputs>
    <param name="tabular" type="data" format="tsv,tabular" label="Choose tabular file"/>
  </inputs>
  <outputs>
    <data name="csv" format="csv" label="${tabular.name} as CSV"/>
  </outputs>
  <tests>
    <test expect_num_outputs="1">
      <param name="tabular" value="expected/quoted.tabular" ftype="tabular"/>
      <output name="csv" ftype="csv">
        <assert_contents>
          <has_line_matching expression="name,note,count\r?"/>
          <has_line_matching expression="B,&quot;one, two&quot;,2\r?"/>
          <has_line_matching expression="C,&quot;a &quot;&quot;third&quot;&quot; one&quot;,\r?"/>
        </assert_contents>
      </output>
    </test>
  </tests>
  <help format="markdown"><![CDATA[
**What it does**

Writes columns separated by tabs as comma-separated values. Fields with commas or quotes are quoted. Lines end with CR
LF.
  ]]></help>
  <expand macro="cite_awk"/>
</tool>
