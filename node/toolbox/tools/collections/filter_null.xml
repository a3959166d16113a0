<tool id="__FILTER_NULL__" name="Filter null elements" version="1.1.0" profile="21.05" tool_type="node">
  <macros>
    <xml name="definition">
      <description>from a collection</description>
      <edam_operations>
        <edam_operation>operation_3695</edam_operation>
      </edam_operations>
      <inputs>
        <param name="input" type="data_collection" collection_type="list,list:paired" label="Collection"/>
        <param name="replacement" type="data" optional="true" label="Replacement dataset" help="Without a replacement, null elements are removed."/>
      </inputs>
      <outputs>
        <collection name="output" type_source="input" label="${on_string} (without null datasets)"/>
      </outputs>
      <help><![CDATA[
Removes null elements, which are the outputs of skipped workflow steps.

The new collection shares its content with the original and uses no additional quota.
      ]]></help>
    </xml>
  </macros>
  <expand macro="definition"/>
</tool>
