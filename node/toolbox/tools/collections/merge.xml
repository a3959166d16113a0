<tool id="__MERGE_COLLECTION__" name="Merge collections" version="1.0.0" profile="20.05" tool_type="node">
  <description>into one</description>
  <edam_operations>
    <edam_operation>operation_2409</edam_operation>
  </edam_operations>
  <inputs>
    <repeat name="inputs" title="Collections" min="2">
      <param name="input" type="data_collection" label="Collection"/>
    </repeat>
    <section name="advanced" title="Elements with the same name">
      <conditional name="conflict">
        <param name="duplicate_options" type="select" label="When two elements have the same name">
          <option value="suffix_conflict">add a suffix to each of them</option>
          <option value="suffix_conflict_rest">add a suffix to all but the first</option>
          <option value="suffix_every">add a suffix to every element of all collections</option>
          <option value="keep_first" selected="true">keep the first</option>
          <option value="keep_last">keep the last</option>
          <option value="fail">fail</option>
        </param>
        <when value="suffix_conflict">
          <param name="suffix_pattern" type="text" value="_#" label="Suffix" help="# stands for the number of the collection."/>
        </when>
        <when value="suffix_conflict_rest">
          <param name="suffix_pattern" type="text" value="_#" label="Suffix" help="# stands for the number of the collection."/>
        </when>
        <when value="suffix_every">
          <param name="suffix_pattern" type="text" value="_#" label="Suffix" help="# stands for the number of the collection."/>
        </when>
        <when value="keep_first"/>
        <when value="keep_last"/>
        <when value="fail"/>
      </conditional>
    </section>
  </inputs>
  <outputs>
    <collection name="output" type_source="inputs_0|input" label="${on_string} (merged)"/>
  </outputs>
  <help><![CDATA[
Merges collections of the same type into one, in the order given.

The new collection shares its content with the original and uses no additional quota.
  ]]></help>
</tool>
