<macros>
  <!-- The reference genome for mappers and callers: a dataset or a built-in genome. The data table's "path" column is
       the FASTA file or, for bwa_mem_indexes and bowtie2_indexes, the prefix of the index files. -->
  <xml name="reference_source" token_table="fasta_indexes" token_label="reference genome">
    <conditional name="reference_source">
      <param name="reference_source_selector" type="select" label="Will you select a @LABEL@ from your history or use a built-in index?" help="Built-in references are installed by the operator of this node.">
        <option value="history" selected="true">Use a genome from history and build its index if needed</option>
        <option value="cached">Use a built-in genome index</option>
        <yield name="options"/>
      </param>
      <when value="history">
        <param name="ref_file" type="data" format="fasta,fasta.gz" label="Use the following dataset as the reference sequence" help="Sequences in FASTA format."/>
        <yield name="history"/>
      </when>
      <when value="cached">
        <param name="ref_file" type="select" label="Using reference genome" help="If your genome of interest is not listed, contact the operator of this node.">
          <options from_data_table="@TABLE@">
            <filter type="sort_by" column="2"/>
            <validator type="no_options" message="This node has no indexes of this kind; use a genome from your history."/>
          </options>
        </param>
      </when>
      <yield name="cases"/>
    </conditional>
  </xml>

  <!-- Provides $fasta as reference.fa. Programs count blanks among the bases as bases, and miss a title after a
       byte-order mark, so a file with either is copied without them. -->
  <token name="@LINK_FASTA@"><![CDATA[
#if $fasta.is_of_type('fasta.gz')
gzip -dcf '$fasta' > reference.fa &&
#else
ln -s '$fasta' reference.fa &&
#end if
if [ "\$(head -c 1 reference.fa)" != '>' ] || [ -n "\$(LC_ALL=C grep '[[:space:]]' reference.fa | grep -v '^>' | head -n 1)" ]; then
LC_ALL=C awk '{ sub(/^\357\273\277/, ""); sub(/^[ \t]+/, ""); sub(/\r\$/, "") } !/^>/ { gsub(/[ \t]/, "") } NF' reference.fa > tidy.fa &&
mv tidy.fa reference.fa; fi &&
  ]]></token>

  <!-- Provides reference.fa in the working folder. The data table's "path" must be a FASTA file. -->
  <token name="@LINK_REFERENCE@"><![CDATA[
#if str($reference_source.reference_source_selector) == 'cached'
ln -s '${reference_source.ref_file.fields.path}' reference.fa &&
if [ -s '${reference_source.ref_file.fields.path}.fai' ]; then ln -s '${reference_source.ref_file.fields.path}.fai' reference.fa.fai; fi &&
#else
#set $fasta = $reference_source.ref_file
@LINK_FASTA@
#end if
  ]]></token>
</macros>
