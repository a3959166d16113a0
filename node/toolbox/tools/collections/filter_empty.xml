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
Leaves out what holds nothing, so that tools which need content can go on with the rest. A pair is left out when one of its files is empty.

The new collection shares the bytes of the old one: it takes no more of your quota.
      ]]></help>
    </xml>
  </macros>
  <expand macro="definition">
    <param name="replacement" type="data" optional="true" label="Replacement" help="Takes the place of each element that would be removed. Only for plain lists."/>
  </expand>
</tool>
