<tool id="__SORTLIST__" name="Sort collection" version="1.0.0" profile="21.05" tool_type="node">
  <description>by the names of its elements</description>
  <edam_operations>
    <edam_operation>operation_3802</edam_operation>
  </edam_operations>
  <inputs>
    <param name="input" type="data_collection" collection_type="list,list:paired" label="Collection"/>
    <conditional name="sort_type">
      <param name="sort_type" type="select" label="Sort">
        <option value="alpha" selected="true">alphabetically</option>
        <option value="numeric">by the numbers in the names</option>
        <option value="file">in the order given in a file</option>
      </param>
      <when value="alpha"/>
      <when value="numeric"/>
      <when value="file">
        <param name="sort_file" type="data" format="txt" label="File with the names in order" help="List each name exactly once, one per line."/>
      </when>
    </conditional>
  </inputs>
  <outputs>
    <collection name="output" type_source="input" label="${on_string} (sorted)"/>
  </outputs>
  <help><![CDATA[
Sorts the elements of a collection.

The new collection shares its content with the original and uses no additional quota.
  ]]></help>
</tool>
