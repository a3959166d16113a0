<tool id="__TAG_FROM_FILE__" name="Tag elements" version="1.0.0" profile="21.05" tool_type="node">
  <description>in the order given in a file</description>
  <edam_operations>
    <edam_operation>operation_3096</edam_operation>
  </edam_operations>
  <inputs>
    <param name="input" type="data_collection" label="Collection"/>
    <param name="tags" type="data" format="tabular" label="Table: an element's name, then its tags"/>
    <param name="how" type="select" label="The tags in the table are">
      <option value="add" selected="true">added to the existing tags</option>
      <option value="set">used instead of the existing tags</option>
      <option value="remove">removed</option>
    </param>
  </inputs>
  <outputs>
    <collection name="output" type_source="input" label="${on_string} (Tagged)"/>
  </outputs>
  <help><![CDATA[
Tags the elements of a collection. `name:sample1`, or `#sample1`, propagates to datasets derived from the element;
`group:treated` makes it part of a group.

The new collection shares its content with the original and uses no additional quota.
  ]]></help>
</tool>
