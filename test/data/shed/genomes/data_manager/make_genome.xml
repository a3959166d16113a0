<tool id="make_genome" name="Make a genome" version="1.0" tool_type="manage_data" profile="22.05">
  <command detect_errors="exit_code">python3 '$__tool_directory__/make_genome.py' '$out_file' '$dbkey'</command>
  <inputs>
    <param name="dbkey" type="text" label="Key"/>
    <conditional name="source">
      <param name="kind" type="select"><option value="typed">Typed</option></param>
      <when value="typed"><param name="bases" type="text" value="ACGT"/></when>
    </conditional>
  </inputs>
  <outputs><data name="out_file" format="data_manager_json"/></outputs>
</tool>
