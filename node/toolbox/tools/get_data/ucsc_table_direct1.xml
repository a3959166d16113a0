<tool id="ucsc_table_direct1" name="UCSC Main" version="1.0.0" profile="21.05" tool_type="data_source">
  <description>table browser</description>
  <inputs action="https://genome.ucsc.edu/cgi-bin/hgTables" method="get">
    <param name="GALAXY_URL" type="baseurl" value="/tool_runner"/>
    <param name="tool_id" type="hidden" value="ucsc_table_direct1"/>
    <param name="sendToGalaxy" type="hidden" value="1"/>
    <param name="hgta_compressType" type="hidden" value="none"/>
    <param name="hgta_outputType" type="hidden" value="bed"/>
  </inputs>
  <request_param_translation>
    <request_param galaxy_name="URL" remote_name="URL" missing=""/>
    <request_param galaxy_name="URL_method" remote_name="URL_method" missing="post"/>
    <request_param galaxy_name="dbkey" remote_name="db" missing="?"/>
    <request_param galaxy_name="organism" remote_name="org" missing="an unnamed species"/>
    <request_param galaxy_name="table" remote_name="hgta_table" missing="an unnamed table"/>
    <request_param galaxy_name="region" remote_name="hgta_regionType" missing="genome"/>
    <request_param galaxy_name="data_type" remote_name="hgta_outputType" missing="auto">
      <value_translation>
        <value remote_value="primaryTable" galaxy_value="auto"/>
        <value remote_value="selectedFields" galaxy_value="auto"/>
        <value remote_value="tab" galaxy_value="interval"/>
        <value remote_value="gff" galaxy_value="gtf"/>
        <value remote_value="sequence" galaxy_value="fasta"/>
        <value remote_value="wigData" galaxy_value="wig"/>
        <value remote_value="hyperlinks" galaxy_value="html"/>
      </value_translation>
    </request_param>
  </request_param_translation>
  <outputs>
    <data name="output" format="tabular" label="${tool.name} on ${organism}: ${table} (#if $region == 'range' then $getVar('position', 'a region') else $region#)"/>
  </outputs>
  <help><![CDATA[
Select a table and the data that you need in the UCSC Genome Browser. Tick **Send output to: Galaxy**, then click "get
output" and "Send query to Galaxy" to import the data into your history.
  ]]></help>
  <citations>
    <citation type="doi">10.1093/nar/gkh103</citation>
  </citations>
</tool>
