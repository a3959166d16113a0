<tool id="__BUILD_LIST__" name="Build list" version="1.2.0" profile="21.05" tool_type="node">
  <macros>
    <xml name="definition">
      <description>of datasets</description>
      <edam_operations>
        <edam_operation>operation_2409</edam_operation>
      </edam_operations>
      <inputs>
        <repeat name="datasets" title="Dataset">
          <param name="input" type="data" optional="true" label="Dataset" help="If the inputs are lists of equal length, one list is created for each position."/>
          <conditional name="id_cond">
            <param name="id_select" type="select" label="Label the element">
              <option value="idx" selected="true">by its number</option>
              <option value="identifier">by its current name</option>
              <option value="manual">otherwise</option>
            </param>
            <when value="idx"/>
            <when value="identifier"/>
            <when value="manual">
              <param name="identifier" type="text" label="Name"/>
            </when>
          </conditional>
        </repeat>
      </inputs>
      <outputs>
        <collection name="output" type="list" label="${on_string} (as list)"/>
      </outputs>
      <help><![CDATA[
Creates a list from individual datasets.

The new collection shares its content with the original and uses no additional quota.
      ]]></help>
    </xml>
  </macros>
  <expand macro="definition"/>
</tool>
