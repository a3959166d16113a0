<tool id="__DUPLICATE_FILE_TO_COLLECTION__" name="Duplicate file to collection" version="1.0.0" profile="21.05" tool_type="node">
  <description>a given number of times</description>
  <edam_operations>
    <edam_operation>operation_3436</edam_operation>
  </edam_operations>
  <inputs>
    <param name="input" type="data" label="Dataset"/>
    <param name="number" type="integer" value="2" min="0" max="10000" label="Number of copies"/>
    <param name="element_identifier" type="text" value="" label="Name of the elements" help="A number is appended: sample 1, sample 2, …"/>
  </inputs>
  <outputs>
    <collection name="output" type="list" label="${on_string} (duplicated)"/>
  </outputs>
  <help><![CDATA[
Creates a list that repeats one dataset, for use alongside another list.

The new collection shares its content with the original and uses no additional quota.
  ]]></help>
</tool>
