<tool id="__FILTER_EMPTY_DATASETS__" name="Filter empty datasets" version="1.1.0" profile="21.05" tool_type="node">
  <macros>
    <xml name="definition">
      <description>from a collection</description>
      <edam_operations>
        <edam_operation>operation_3695</edam_operation>
      </edam_operations>
      <inputs>
        <param name="input" type="data_collection" collection_type="list,list:paired" label="Collection"/>
        <yield/>
      </inputs>
      <outputs>
        <collection name="output" type_source="input" label="${on_string} (filtered empty datasets)"/>
      </outputs>
      <help><![CDATA[
Removes empty datasets from a collection. A pair is removed if either of its datasets is empty.

The new collection shares its content with the original and uses no additional quota.
      ]]></help>
    </xml>
  </macros>
  <expand macro="definition">
    <param name="replacement" type="data" optional="true" label="Replacement" help="Replaces each element that would be removed. Only for flat lists."/>
  </expand>
</tool>
