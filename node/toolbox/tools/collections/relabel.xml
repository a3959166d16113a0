<tool id="__RELABEL_FROM_FILE__" name="Relabel identifiers" version="1.1.0" profile="21.05" tool_type="node">
  <macros>
    <xml name="definition">
      <description>of a collection</description>
      <edam_operations>
        <edam_operation>operation_3096</edam_operation>
      </edam_operations>
      <inputs>
        <param name="input" type="data_collection" label="Collection"/>
        <conditional name="how">
          <param name="how_select" type="select" label="New names">
            <option value="txt" selected="true">are the lines of a file, in the order of the elements</option>
            <option value="tabular">are in the second column, after the old names</option>
            <option value="tabular_extended">are in a column that I choose</option>
          </param>
          <when value="txt">
            <param name="labels" type="data" format="txt" label="File with one identifier per line"/>
            <param name="strict" type="boolean" truevalue="true" falsevalue="false" label="The file must name every element once"/>
          </when>
          <when value="tabular">
            <param name="labels" type="data" format="tabular" label="Table of old and new names"/>
            <param name="strict" type="boolean" truevalue="true" falsevalue="false" label="The file must name every element once"/>
          </when>
          <when value="tabular_extended">
            <param name="labels" type="data" format="tabular" label="Table of old and new names"/>
            <param name="from" type="data_column" data_ref="labels" value="1" label="Column with the old names"/>
            <param name="to" type="data_column" data_ref="labels" value="2" label="Column with the new names"/>
            <param name="strict" type="boolean" truevalue="true" falsevalue="false" label="The file must name every element once"/>
          </when>
        </conditional>
      </inputs>
      <outputs>
        <collection name="output" type_source="input" label="${on_string} (relabelled)"/>
      </outputs>
      <help><![CDATA[
Renames the elements of a collection. Names must be unique, and may contain letters, digits, spaces and `- _ . ,`.

The new collection shares its content with the original and uses no additional quota.
      ]]></help>
    </xml>
  </macros>
  <expand macro="definition"/>
</tool>
