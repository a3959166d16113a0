<tool id="CONVERTER_fasta_to_bowtie_base_index" name="Convert FASTA to a Bowtie index" version="1.3.1" profile="24.2" hidden="true">
  <description>with bowtie-build</description>
  <macros>
    <import>../shared/bowtie_index.xml</import>
  </macros>
  <expand macro="bowtie_index_converter" release="1.3.1" space="base" flags="-q">
    <tests>
      <test expect_num_outputs="1">
        <param name="input" value="lambda.fa" ftype="fasta"/>
        <output name="output" ftype="bowtie_base_index">
          <metadata name="base_name" value="galaxy_generated_bowtie_index"/>
          <assert_contents>
            <has_line line="galaxy_generated_bowtie_index.rev.2.ebwt"/>
          </assert_contents>
        </output>
      </test>
    </tests>
    <help>Builds an index for Bowtie 1, so that several mapping jobs can share it.</help>
  </expand>
</tool>
