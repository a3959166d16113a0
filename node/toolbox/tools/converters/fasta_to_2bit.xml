<tool id="CONVERTER_fasta_to_2bit" name="Convert FASTA to 2bit" version="1.0.1" profile="24.2" hidden="true">
  <description>with four bases in each byte</description>
  <edam_operations>
    <edam_operation>operation_0335</edam_operation>
  </edam_operations>
  <command detect_errors="exit_code"><![CDATA[
$__table_program__ fasta-to-2bit '$input' '$output'
  ]]></command>
  <inputs>
    <param name="input" type="data" format="fasta" label="Dataset to convert"/>
  </inputs>
  <outputs>
    <data name="output" format="twobit" label="${input.name} as 2bit"/>
  </outputs>
  <tests>
    <test expect_num_outputs="1">
      <param name="input" value="lambda.fa" ftype="fasta"/>
      <output name="output" ftype="twobit">
        <assert_contents>
          <has_size value="1543"/>
        </assert_contents>
      </output>
    </test>
  </tests>
  <help format="markdown"><![CDATA[
**What it does**

Writes DNA sequences in the 2bit format, each under the first word of its title. Lower case is kept as masking, and
ambiguous bases become N.
  ]]></help>
  <citations>
    <citation type="doi">10.1101/gr.229102</citation>
  </citations>
</tool>
