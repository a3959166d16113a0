<tool id="__NEST__" name="Nest collection" version="1.0.0" profile="21.05" tool_type="node">
  <description>into lists of one element</description>
  <edam_operations>
    <edam_operation>operation_2409</edam_operation>
  </edam_operations>
  <inputs>
    <param name="input" type="data_collection" collection_type="list,paired,list:paired" label="Collection"/>
  </inputs>
  <outputs>
    <collection name="output" type="list:list" label="${on_string} (nested)"/>
  </outputs>
  <help><![CDATA[
Puts each element into a list of its own, with the same identifier. A tool that takes a whole list then runs once for each element.

The new collection shares its content with the original and uses no additional quota.
  ]]></help>
</tool>
