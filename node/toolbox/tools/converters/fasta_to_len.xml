<tool id="CONVERTER_fasta_to_len" name="Convert FASTA to len file" version="1.0.1" profile="24.2" hidden="true">
  <description>with the length of each sequence</description>
  <macros>
    <import>../shared/citations.xml</import>
    <import>../shared/converters.xml</import>
  </macros>
  <edam_operations>
    <edam_operation>operation_0335</edam_operation>
  </edam_operations>
  <command detect_errors="exit_code"><![CDATA[
LC_ALL=C awk '@FASTA_LINES@
function finish() { if (inside) printf "%s\t%.0f\n", name, letters }
/^>/ { finish(); inside = 1; sub(/^>[ \t]*/, ""); name = \$1; letters = 0; next }
{ gsub(/[ \t]/, ""); letters += length(\$0) }
END { finish() }
' '$input' > '$output'
  ]]></command>
  <inputs>
    <param name="input" type="data" format="fasta" label="Dataset to convert"/>
  </inputs>
  <outputs>
    <data name="output" format="len" label="${input.name} as len"/>
  </outputs>
  <tests>
    <test expect_num_outputs="1">
      <param name="input" value="lambda.fa" ftype="fasta"/>
      <output name="output" ftype="len">
        <assert_contents>
          <has_line line="lambda&#9;6000"/>
        </assert_contents>
      </output>
    </test>
  </tests>
  <help format="markdown"><![CDATA[
**What it does**

Writes the first word of each title and the length of its sequence.
  ]]></help>
  <expand macro="cite_awk"/>
</tool>
