<tool id="__DUPLICATE_FILE_TO_COLLECTION__" name="Duplicate file to collection" version="1.0.0" profile="21.05" tool_type="node">
  <description>as many times as wanted</description>
  <edam_operations>
    <edam_operation>operation_3436</edam_operation>
  </edam_operations>
  <inputs>
    <param name="input" type="data" label="Dataset"/>
    <param name="number" type="integer" value="2" min="0" max="10000" label="How many times"/>
    <param name="element_identifier" type="text" value="" label="Name of the elements" help="A number follows: sample 1, sample 2, …"/>
  </inputs>
  <outputs>
    <collection name="output" type="list" label="${on_string} (duplicated)"/>
  </outputs>
  <help><![CDATA[
Makes a list that holds one dataset many times, to go along with a list of others.

The new collection shares the bytes of the old one: it takes no more of your quota.
  ]]></help>
</tool>
