<tool id="__APPLY_RULES__" name="Apply rules" version="1.1.0" profile="21.05" tool_type="node">
  <description>to a collection</description>
  <edam_operations>
    <edam_operation>operation_2409</edam_operation>
  </edam_operations>
  <inputs>
    <param name="input" type="data_collection" label="Collection"/>
    <param name="rules" type="rules" data_ref="input" label="Rules"/>
  </inputs>
  <outputs>
    <collection name="output" type="list" label="${input.name} (re-organized)"/>
  </outputs>
  <help><![CDATA[
Applies rules to a table of a collection's identifiers and tags, to create a restructured, filtered, sorted, renamed or
tagged collection.

The new collection shares its content with the original and uses no additional quota.
  ]]></help>
</tool>
