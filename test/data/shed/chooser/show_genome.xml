<tool id="show_genome" name="Show a genome" version="1.0" profile="22.05">
  <command>cat '$genome.fields.path' > '$out'</command>
  <inputs>
    <param name="genome" type="select"><options from_data_table="toy_genomes"/></param>
  </inputs>
  <outputs><data name="out" format="txt"/></outputs>
</tool>
