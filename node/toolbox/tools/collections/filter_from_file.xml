<tool id="__FILTER_FROM_FILE__" name="Filter collection" version="1.1.0" profile="21.05" tool_type="node">
  <macros>
    <xml name="definition">
      <description>by a list of names</description>
      <edam_operations>
        <edam_operation>operation_3695</edam_operation>
      </edam_operations>
      <inputs>
        <param name="input" type="data_collection" label="Collection"/>
        <conditional name="how">
          <param name="how_filter" type="select" label="Leave out">
            <option value="remove_if_absent" selected="true">elements absent from the file</option>
            <option value="remove_if_present">elements listed in the file</option>
          </param>
          <when value="remove_if_absent">
            <param name="filter_source" type="data" format="txt" label="File with one identifier per line"/>
          </when>
          <when value="remove_if_present">
            <param name="filter_source" type="data" format="txt" label="File with one identifier per line"/>
          </when>
        </conditional>
      </inputs>
      <outputs>
        <collection name="output_filtered" type_source="input" label="${on_string} (filtered)"/>
        <collection name="output_discarded" type_source="input" label="${on_string} (discarded)"/>
      </outputs>
      <help><![CDATA[
Splits a collection in two: the elements that pass the filter, and the discarded elements.

The new collection shares its content with the original and uses no additional quota.
      ]]></help>
    </xml>
  </macros>
  <expand macro="definition"/>
</tool>
