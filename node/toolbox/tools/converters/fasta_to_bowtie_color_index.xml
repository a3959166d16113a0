<tool id="CONVERTER_fasta_to_bowtie_color_index" name="Convert FASTA to a Bowtie colour-space index" version="1.2.3" profile="24.2" hidden="true">
  <description>with bowtie-build</description>
  <macros>
    <import>../shared/bowtie_index.xml</import>
  </macros>
  <expand macro="bowtie_index_converter" release="1.2.3" space="color" flags="-q --color">
    <tests>
      <!-- Debian's Bowtie is too new to build this index, so only the rejection of a non-FASTA input is tested. -->
      <test expect_failure="true">
        <param name="input" value="names.txt" ftype="fasta"/>
      </test>
    </tests>
    <help>Builds an index for SOLiD reads. The job fails with Bowtie 1.3 and later, which have no colour space.</help>
  </expand>
</tool>
