<tool id="__CROSS_PRODUCT_NESTED__" name="Nested cross product" version="1.0.0" profile="21.05" tool_type="node">
  <description>of two lists</description>
  <edam_operations>
    <edam_operation>operation_3436</edam_operation>
  </edam_operations>
  <inputs>
    <param name="input_a" type="data_collection" collection_type="list" label="Collection A"/>
    <param name="input_b" type="data_collection" collection_type="list" label="Collection B"/>
  </inputs>
  <outputs>
    <collection name="output_a" type="list:list" label="${on_string} (A files)"/>
    <collection name="output_b" type="list:list" label="${on_string} (B files)"/>
  </outputs>
  <help><![CDATA[
Like "Flat cross product", but the outputs are nested: each element of A has an inner list with one entry per element of
B.

The new collection shares its content with the original and uses no additional quota.
  ]]></help>
</tool>
