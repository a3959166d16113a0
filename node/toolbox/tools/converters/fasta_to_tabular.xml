<tool id="CONVERTER_fasta_to_tabular" name="Convert FASTA to Tabular" version="1.0.1" profile="24.2" hidden="true">
  <description>one line for each sequence</description>
  <macros>
    <import>../shared/citations.xml</import>
    <import>../shared/converters.xml</import>
  </macros>
  <edam_operations>
    <edam_operation>operation_0335</edam_operation>
  </edam_operations>
  <command detect_errors="exit_code"><![CDATA[
LC_ALL=C awk '@FASTA_LINES@
/^>/ {
  if (inside) printf "\n";
  inside = 1;
  gsub(/\t/, " ");
  printf "%s\t", substr(\$0, 2);
  next
}
{ gsub(/[ \t]/, ""); printf "%s", \$0 }
END { if (inside) printf "\n" }
' '$input' > '$output'
  ]]></command>
  <inputs>
    <param name="input" type="data" format="fasta" label="FASTA file"/>
  </inputs>
  <outputs>
    <data name="output" format="tabular" label="${input.name} as table"/>
  </outputs>
  <tests>
    <test expect_num_outputs="1">
      <param name="input" value="sequences.fa" ftype="fasta"/>
      <output name="output" ftype="tabular" file="expected/sequences.tabular"/>
    </test>
  </tests>
  <help format="markdown"><![CDATA[
**What it does**

Writes each sequence as one line: its title without `>`, a tab, and the sequence. Tabs in titles become spaces.
  ]]></help>
  <expand macro="cite_awk"/>
</tool>
