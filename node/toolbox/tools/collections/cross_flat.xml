<tool id="__CROSS_PRODUCT_FLAT__" name="Flat cross product" version="1.0.0" profile="21.05" tool_type="node">
  <description>of two lists</description>
  <edam_operations>
    <edam_operation>operation_3436</edam_operation>
  </edam_operations>
  <inputs>
    <param name="input_a" type="data_collection" collection_type="list" label="Collection A"/>
    <param name="input_b" type="data_collection" collection_type="list" label="Collection B"/>
    <param name="join_identifier" type="select" label="Join identifiers with">
      <option value="_" selected="true">underscore ( _ )</option>
      <option value=":">colon ( : )</option>
      <option value="-">dash ( - )</option>
    </param>
  </inputs>
  <outputs>
    <collection name="output_a" type="list" label="${on_string} (A files)"/>
    <collection name="output_b" type="list" label="${on_string} (B files)"/>
  </outputs>
  <help><![CDATA[
Creates two lists of equal length that together contain every combination of an element of A and an element of B. Run a
tool over both for an all-against-all comparison.

The new collection shares its content with the original and uses no additional quota.
  ]]></help>
</tool>
