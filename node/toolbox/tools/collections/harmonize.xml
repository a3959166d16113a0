<tool id="__HARMONIZELISTS__" name="Harmonize two collections" version="1.1.0" profile="21.05" tool_type="node">
  <macros>
    <xml name="definition" token_optional="false">
      <description>to the same elements in the same order</description>
      <edam_operations>
        <edam_operation>operation_0335</edam_operation>
      </edam_operations>
      <inputs>
        <param name="input1" type="data_collection" collection_type="list,list:paired" label="Collection that defines the order"/>
        <param name="input2" type="data_collection" collection_type="list,list:paired" optional="@OPTIONAL@" label="Collection to reorder"/>
      </inputs>
      <outputs>
        <collection name="output1" type_source="input1" label="${input1.name} (harmonized with ${input2.name})"/>
        <collection name="output2" type_source="input2" label="${input2.name} (harmonized with ${input1.name})"/>
      </outputs>
      <help><![CDATA[
Keeps the elements that occur in both collections, in the order of the first, so that a tool can be mapped over both.
Since version 1.1.0 the second collection is optional: without it, the second output has a null in place of each dataset
of the first.

The new collection shares its content with the original and uses no additional quota.
      ]]></help>
    </xml>
  </macros>
  <expand macro="definition" optional="true"/>
</tool>
