<tool id="__FILTER_FAILED_DATASETS__" name="Filter failed datasets" version="1.1.0" profile="21.05" tool_type="node">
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
        <collection name="output" type_source="input" label="${on_string} (filtered failed datasets)"/>
      </outputs>
      <help><![CDATA[
Leaves out what ended with an error, so that an analysis of many samples can go on with the others. A pair is left out when one of its files failed.

The new collection shares the bytes of the old one: it takes no more of your quota.
      ]]></help>
    </xml>
  </macros>
  <expand macro="definition">
    <param name="replacement" type="data" optional="true" label="Replacement" help="Takes the place of each element that would be removed. Only for plain lists."/>
  </expand>
</tool>
