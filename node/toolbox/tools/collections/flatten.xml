<tool id="__FLATTEN__" name="Flatten collection" version="1.0.0" profile="21.05" tool_type="node">
  <description>into one list</description>
  <edam_operations>
    <edam_operation>operation_2409</edam_operation>
  </edam_operations>
  <inputs>
    <param name="input" type="data_collection" label="Collection"/>
    <param name="join_identifier" type="select" label="Join identifiers with">
      <option value="_" selected="true">underscore ( _ )</option>
      <option value=":">colon ( : )</option>
      <option value="-">dash ( - )</option>
    </param>
  </inputs>
  <outputs>
    <collection name="output" type="list" label="${on_string} (flattened)"/>
  </outputs>
  <help><![CDATA[
Converts a nested collection to a flat list. Each new identifier joins the identifiers of all levels, such as
`sample1_forward`.

The new collection shares its content with the original and uses no additional quota.
  ]]></help>
</tool>
