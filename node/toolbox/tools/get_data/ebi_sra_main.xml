<tool id="ebi_sra_main" name="EBI SRA" version="1.0.1" profile="21.05" tool_type="data_source">
  <description>reads from the European Nucleotide Archive</description>
  <inputs action="https://www.ebi.ac.uk/ena/browser/search" method="get">
    <param name="GALAXY_URL" type="baseurl" value="/tool_runner?tool_id=ebi_sra_main"/>
  </inputs>
  <outputs>
    <data name="output" format="auto"/>
  </outputs>
  <help>Find a run in the ENA browser, and follow a file's Galaxy link to import it into your history.</help>
  <citations>
    <citation type="doi">10.1093/nar/gkq967</citation>
    <citation type="doi">10.1093/database/bar011</citation>
  </citations>
</tool>
