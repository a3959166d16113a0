<tool id="secure_hash_message_digest" name="Secure Hash / Message Digest" version="0.0.2" profile="24.2">
  <description>on a dataset</description>
  <macros>
    <import>../shared/citations.xml</import>
  </macros>
  <edam_operations>
    <edam_operation>operation_3348</edam_operation>
  </edam_operations>
  <command detect_errors="exit_code"><![CDATA[
$__table_program__ digests '$input1' '$out_file1' '$algorithms'
  ]]></command>
  <inputs>
    <param name="input1" type="data" format="data" label="Text file" help="A dataset of any type can be used."/>
    <param name="algorithms" type="select" multiple="true" optional="false" display="checkboxes" label="Choose the algorithms">
      <option value="md5">md5</option>
      <option value="sha1">sha1</option>
      <option value="sha224">sha224</option>
      <option value="sha256">sha256</option>
      <option value="sha384">sha384</option>
      <option value="sha512">sha512</option>
    </param>
  </inputs>
  <outputs>
    <data name="out_file1" format="tabular"/>
  </outputs>
  <tests>
    <test expect_num_outputs="1">
      <param name="input1" value="lambda.fa.gz" ftype="fasta.gz"/>
      <param name="algorithms" value="md5,sha1"/>
      <output name="out_file1" ftype="tabular">
        <assert_contents>
          <has_line line="#md5&#9;sha1"/>
          <has_line line="73a8a34e34878ce9b138397feca23cb6&#9;353083c2de5856c37e22a7e245349d65ff87ab66"/>
        </assert_contents>
      </output>
    </test>
  </tests>
  <help format="markdown"><![CDATA[
**What it does**

Calculates checksums of a dataset, and writes them as a table with a column for each algorithm.

The checksums are those of the dataset as it is stored. They differ from those of your original file if the upload
decompressed it or changed its line endings.
  ]]></help>
  <expand macro="cite_galaxy"/>
</tool>
