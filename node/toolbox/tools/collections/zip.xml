<tool id="__ZIP_COLLECTION__" name="Zip collections" version="1.0.0" profile="21.05" tool_type="node">
  <description>into pairs</description>
  <edam_operations>
    <edam_operation>operation_3436</edam_operation>
  </edam_operations>
  <inputs>
    <param name="input_forward" type="data" label="Forward files" help="A dataset, or a list of them."/>
    <param name="input_reverse" type="data" label="Reverse files" help="The same number of datasets, in the same order."/>
  </inputs>
  <outputs>
    <collection name="output" type="paired" label="${on_string} (zipped)"/>
  </outputs>
  <help><![CDATA[
Pairs the elements of two lists by position. Two single datasets give one pair.

The new collection shares its content with the original and uses no additional quota.
  ]]></help>
</tool>
