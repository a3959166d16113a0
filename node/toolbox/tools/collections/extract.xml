<tool id="__EXTRACT_DATASET__" name="Extract dataset" version="1.0.2" profile="21.05" tool_type="node">
  <macros>
    <xml name="definition">
      <description>from a collection</description>
      <edam_operations>
        <edam_operation>operation_3695</edam_operation>
      </edam_operations>
      <inputs>
        <param name="input" type="data_collection" collection_type="list,paired,paired_or_unpaired" label="Collection"/>
        <conditional name="which">
          <param name="which_dataset" type="select" label="Element to extract">
            <option value="first" selected="true">the first</option>
            <option value="by_identifier">by its name</option>
            <option value="by_index">by its position</option>
          </param>
          <when value="first"/>
          <when value="by_identifier">
            <param name="identifier" type="text" label="Name of the element"/>
          </when>
          <when value="by_index">
            <param name="index" type="integer" value="0" label="Place" help="The first element has index 0."/>
          </when>
        </conditional>
      </inputs>
      <outputs>
        <data name="output" label="${on_string} (extracted element)"/>
      </outputs>
      <help><![CDATA[
Extracts one element of a collection as a dataset in the history.

The new collection shares its content with the original and uses no additional quota.
      ]]></help>
    </xml>
  </macros>
  <expand macro="definition"/>
</tool>
