<tool id="sra_source" name="SRA" version="1.0.1" profile="21.05" tool_type="data_source">
  <description>run tables from NCBI</description>
  <inputs action="https://www.ncbi.nlm.nih.gov/sra" method="get">
    <param name="GALAXY_URL" type="baseurl" value="/tool_runner?tool_id=sra_source"/>
  </inputs>
  <outputs>
    <data name="output" format="sra_manifest.tabular"/>
  </outputs>
  <help>Select runs in the SRA Run Selector and send them to Galaxy. You get a table of the runs, not their reads.</help>
  <citations>
    <citation type="doi">10.1093/nar/gkq1019</citation>
    <citation type="doi">10.1093/database/bar011</citation>
  </citations>
</tool>
