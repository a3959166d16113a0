<tool id="__KEEP_SUCCESS_DATASETS__" name="Keep successful datasets" version="1.1.0" profile="21.05" tool_type="node">
  <macros>
    <xml name="definition">
      <description>of a collection</description>
      <edam_operations>
        <edam_operation>operation_3695</edam_operation>
      </edam_operations>
      <inputs>
        <param name="input" type="data_collection" collection_type="list,list:paired" label="Collection"/>
        <yield/>
      </inputs>
      <outputs>
        <collection name="output" type_source="input" label="${on_string} (only successful datasets)"/>
      </outputs>
      <help><![CDATA[
As "Filter failed datasets", and does not wait for what is paused either: that is left out too.

The new collection shares the bytes of the old one: it takes no more of your quota.
      ]]></help>
    </xml>
  </macros>
  <expand macro="definition">
    <param name="replacement" type="data" optional="true" label="Replacement" help="Takes the place of each element that would be removed. Only for plain lists."/>
  </expand>
</tool>
