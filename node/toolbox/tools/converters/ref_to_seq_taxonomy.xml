<tool id="CONVERTER_ref_to_seq_taxomony" name="Convert Ref taxonomy to Seq Taxonomy" version="1.0.1" profile="24.2" hidden="true">
  <description>with a name and a lineage in each line</description>
  <macros>
    <import>../shared/citations.xml</import>
  </macros>
  <edam_operations>
    <edam_operation>operation_0335</edam_operation>
  </edam_operations>
  <command detect_errors="exit_code"><![CDATA[
LC_ALL=C awk -F '\t' '
{ sub(/[ \t\r]+\$/, "") }
NF == 0 || /^\#/ { next }
NF < 2 { print "Line " NR " has no lineage. Separate it from the name with a tab." > "/dev/stderr"; exit 1 }
{ lineage = \$2; sub(/;\$/, "", lineage); print \$1 "\t" lineage ";" }
' '$input' > '$output'
  ]]></command>
  <inputs>
    <param name="input" type="data" format="mothur.ref.taxonomy" label="Dataset to convert"/>
  </inputs>
  <outputs>
    <data name="output" format="mothur.seq.taxonomy" label="${input.name} as sequence taxonomy"/>
  </outputs>
  <tests>
    <test expect_num_outputs="1">
      <param name="input" value="lineages.tabular" ftype="mothur.ref.taxonomy"/>
      <output name="output" ftype="mothur.seq.taxonomy">
        <assert_contents>
          <has_n_lines n="2"/>
          <has_line line="seq1&#9;Bacteria;Firmicutes;"/>
          <has_line line="seq2&#9;Bacteria;Proteobacteria;"/>
        </assert_contents>
      </output>
    </test>
  </tests>
  <help format="markdown"><![CDATA[
**What it does**

Keeps the first two columns of a mothur reference taxonomy, and ends each lineage with a semicolon.
  ]]></help>
  <expand macro="cite_awk"/>
</tool>
