<tool id="export_remote" name="Export datasets" version="0.1.0" profile="21.05" tool_type="node">
  <description>to a file source</description>
  <inputs>
    <conditional name="export_type">
      <param name="export_type_selector" type="select" label="What to export">
        <option value="datasets_auto" selected="true">Datasets, named as in the history</option>
        <option value="collection_auto">A collection, as folders and files</option>
        <option value="datasets_named">Datasets, under names that you enter</option>
      </param>
      <when value="datasets_auto">
        <param name="infiles" type="data" format="data" multiple="true" label="Datasets" help="Each file is named after its dataset and datatype, so the names must differ."/>
      </when>
      <when value="collection_auto">
        <param name="incollection" type="data_collection" format="data" label="Collection"/>
        <param name="include_collection_name" type="boolean" label="Put the files into a folder named after the collection"/>
      </when>
      <when value="datasets_named">
        <repeat name="datasets" title="Dataset" min="1">
          <param name="infile" type="data" format="data" label="Dataset"/>
          <param name="name" type="text" label="File name" help="It may include folders, as in results/counts.tsv.">
            <validator type="length" min="1" max="255"/>
          </param>
        </repeat>
      </when>
    </conditional>
    <param name="d_uri" type="directory_uri" label="Target folder">
      <validator type="regex" message="Select a folder in a file source.">(?i)gx[a-z]+://</validator>
    </param>
    <param name="include_metadata_files" type="boolean" checked="true" label="Include index files" help="Such as the index of a BAM file."/>
    <param name="invalid_chars" type="select" label="Slashes in the names of datasets">
      <option value="/">Replace them with underscores</option>
      <option value="">Create folders</option>
    </param>
  </inputs>
  <outputs>
    <data name="out" format="txt" label="Export logs"/>
  </outputs>
  <help><![CDATA[
Copies datasets to a folder in a file source, such as your institution's storage or your own. The output lists the
files that were written. The job succeeds only if all of them have arrived.

An existing file is never replaced: the job fails unless that file has the same content. The extra files of a composite
dataset go into a folder whose name ends in ``_files``.
  ]]></help>
</tool>
