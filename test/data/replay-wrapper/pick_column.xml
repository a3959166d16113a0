<tool id="pick_column" name="Pick a column" version="@TOOL_VERSION@+galaxy0" profile="22.05" license="MIT">
  <description>and report the values that the template received</description>
  <macros><import>macros.xml</import></macros>
  <edam_operations><edam_operation>operation_3695</edam_operation></edam_operations>
  <version_command>echo 1.2</version_command>
  <command detect_errors="exit_code"><![CDATA[
    #import re
    #set $sample = re.sub(r'[^\w.-]', '_', str($table.element_identifier))
    sh '$__tool_directory__/pick.sh' '$table' $column '$picked' &&
    cp '$values' '$report' &&
    #if $mode.kind == 'split'
      mkdir parts &&
      #for $index in range(int($mode.parts))
        echo '$sample $index' > 'parts/part${index}.txt' &&
      #end for
    #end if
    #if $advanced.fail
      echo 'Failed as requested.' >&2 && exit 3
    #else
      echo 'Picked column $column.'
    #end if
  ]]></command>
  <configfiles>
    <configfile name="values">sample: $table.element_identifier
datatype: $table.ext
build: $table.dbkey
columns: $table.metadata.columns
comments: $table.metadata.comment_lines
title: $title
separator: $separator
measures: $measures
threshold: $advanced.threshold
limit: [$advanced.limit]
flag: [$advanced.verbose]
#for $note in $notes
note: $note.text
#end for
#if $extra
extra: $extra.ext
#end if
</configfile>
  </configfiles>
  <inputs>
    <param name="table" type="data" format="tabular" label="Table"/>
    <param name="column" type="data_column" data_ref="table" value="1" label="Column"/>
    <param name="extra" type="data" format="csv" optional="true" label="Another table"/>
    <param name="title" type="text" value="untitled" label="Title">
      <validator type="length" max="40"/>
    </param>
    <expand macro="separator"><option value="space">Space</option></expand>
    <param name="measures" type="select" multiple="true" optional="true" label="Measures">
      <option value="min" selected="true">Minimum</option>
      <option value="max">Maximum</option>
    </param>
    <conditional name="mode">
      <param name="kind" type="select" label="Mode">
        <option value="whole">One file</option>
        <option value="split">Several parts</option>
      </param>
      <when value="whole"/>
      <when value="split"><param name="parts" type="integer" value="2" min="1" max="5" label="Parts"/></when>
    </conditional>
    <repeat name="notes" title="Note"><param name="text" type="text" label="Text"/></repeat>
    <section name="advanced" title="Advanced">
      <param argument="--threshold" type="float" value="1e-5" label="Threshold"/>
      <param argument="--limit" type="integer" optional="true" label="Limit"/>
      <param argument="--verbose" type="boolean" truevalue="--verbose" falsevalue="" label="Verbose"/>
      <param name="fail" type="boolean" label="Fail"/>
    </section>
  </inputs>
  <outputs>
    <data name="picked" format_source="table" label="${tool.name} on ${on_string}: $title">
      <change_format><when input="separator" value="comma" format="csv"/></change_format>
    </data>
    <data name="report" format="txt"/>
    <collection name="parts" type="list" label="Parts">
      <filter>mode['kind'] == 'split'</filter>
      <discover_datasets pattern="__name_and_ext__" directory="parts"/>
    </collection>
  </outputs>
  <tests>
    <test expect_num_outputs="2" maxseconds="600">
      <param name="table" value="doses.tabular"/>
      <param name="column" value="2"/>
      <output name="picked"><assert_contents><has_line line="20"/></assert_contents></output>
    </test>
  </tests>
  <help>Writes one column of a table.</help>
  <citations>
    <citation type="doi">10.1000/182</citation>
    <citation type="bibtex">@misc{pick, title = {Pick a column}, year = {2026}}</citation>
  </citations>
</tool>
