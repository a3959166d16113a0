<tool id="__FILTER_NULL__" name="Filter null elements" version="1.1.0" profile="21.05" tool_type="node">
  <macros>
    <xml name="definition">
      <description>from a collection</description>
      <edam_operations>
        <edam_operation>operation_3695</edam_operation>
      </edam_operations>
      <inputs>
        <param name="input" type="data_collection" collection_type="list,list:paired" label="Collection"/>
        <param name="replacement" type="data" optional="true" label="Put this in their place" help="Without it they are left out."/>
      </inputs>
      <outputs>
        <collection name="output" type_source="input" label="${on_string} (without null datasets)"/>
      </outputs>
      <help><![CDATA[
Leaves out what a step that was not run left in the place of its output.

The new collection shares the bytes of the old one: it takes no more of your quota.
      ]]></help>
    </xml>
  </macros>
  <expand macro="definition"/>
</tool>
