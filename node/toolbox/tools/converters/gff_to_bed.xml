<tool id="CONVERTER_gff_to_bed_0" name="Convert GFF To BED" version="1.0.1" profile="24.2" hidden="true">
  <description>one line for each feature</description>
  <macros>
    <import>../shared/citations.xml</import>
  </macros>
  <edam_operations>
    <edam_operation>operation_0335</edam_operation>
  </edam_operations>
  <command detect_errors="exit_code"><![CDATA[
LC_ALL=C awk '
BEGIN { FS = OFS = "\t" }
{ sub(/^\357\273\277/, ""); sub(/\r\$/, "") }
/^>/ || /^\#\#FASTA/ { exit }
/^[ \t]*\$/ || /^(\#|(track|browser) )/ { next }
NF < 7 || \$4 !~ /^ *[-+]?[0-9]+ *\$/ || \$5 !~ /^ *[-+]?[0-9]+ *\$/ {
  print "Line " NR " is not a feature with whole numbers in columns 4 and 5. Correct or remove it." > "/dev/stderr"; exit 1
}
{ gsub(/ /, "_", \$3); print \$1, sprintf("%.0f", \$4 - 1), \$5, \$3, (\$6 == "." ? 0 : \$6), (\$7 ~ /^[-+]\$/ ? \$7 : ".") }
' '$input1' > '$output1'
  ]]></command>
  <inputs>
    <param name="input1" type="data" format="gff" label="Choose GFF file"/>
  </inputs>
  <outputs>
    <data name="output1" format="bed" label="${input1.name} as BED"/>
  </outputs>
  <tests>
    <test expect_num_outputs="1">
      <param name="input1" value="genes.gff3" ftype="gff3"/>
      <output name="output1" ftype="bed">
        <assert_contents>
          <has_n_lines n="2"/>
          <has_line line="lambda&#9;190&#9;736&#9;gene&#9;0&#9;+"/>
          <has_line line="lambda&#9;710&#9;2636&#9;CDS&#9;0&#9;-"/>
        </assert_contents>
      </output>
    </test>
  </tests>
  <help format="markdown"><![CDATA[
**What it does**

Writes each feature of a GFF, GFF3 or GTF file as a line of BED, with its type as the name, and its score and strand.
  ]]></help>
  <expand macro="cite_awk"/>
</tool>
