<tool id="__UNZIP_COLLECTION__" name="Unzip collection" version="1.0.0" profile="21.05" tool_type="node">
  <description>into forward and reverse</description>
  <edam_operations>
    <edam_operation>operation_3359</edam_operation>
  </edam_operations>
  <inputs>
    <param name="input" type="data_collection" collection_type="paired" label="Pair, or list of pairs"/>
  </inputs>
  <outputs>
    <data name="forward" label="${on_string} (forward)"/>
    <data name="reverse" label="${on_string} (reverse)"/>
  </outputs>
  <help><![CDATA[
Splits pairs into forward and reverse datasets. A list of pairs gives two lists.

The new collection shares its content with the original and uses no additional quota.
  ]]></help>
</tool>
