<macros>
  <xml name="bowtie_index_converter" tokens="release,space,flags">
    <requirements>
      <requirement type="package" version="@RELEASE@">bowtie</requirement>
    </requirements>
    <version_command>bowtie-build --version | sed -n '1s/.*version //p'</version_command>
    <command detect_errors="exit_code"><![CDATA[
mkdir -p '$output.extra_files_path' &&
ln -s '$input' sequences.fa &&
bowtie-build @FLAGS@ sequences.fa '$output.extra_files_path/galaxy_generated_bowtie_index' &&
ls '$output.extra_files_path' > '$output'
    ]]></command>
    <inputs>
      <param name="input" type="data" format="fasta" label="Dataset to convert"/>
    </inputs>
    <outputs>
      <data name="output" format="bowtie_@SPACE@_index">
        <actions>
          <action type="metadata" name="base_name" default="galaxy_generated_bowtie_index"/>
          <action type="metadata" name="sequence_space" default="@SPACE@"/>
        </actions>
      </data>
    </outputs>
    <yield/>
    <citations>
      <citation type="doi">10.1186/gb-2009-10-3-r25</citation>
    </citations>
  </xml>
</macros>
