<data_managers>
  <data_manager tool_file="data_manager/make_genome.xml" id="make_genome">
    <data_table name="toy_genomes">
      <output>
        <column name="value"/>
        <column name="name"/>
        <column name="path" output_ref="out_file">
          <move type="directory" relativize_symlinks="True">
            <target base="${GALAXY_DATA_MANAGER_DATA_PATH}">${value}/seq</target>
          </move>
          <value_translation>${GALAXY_DATA_MANAGER_DATA_PATH}/${value}/seq/${path}</value_translation>
          <value_translation type="function">abspath</value_translation>
        </column>
      </output>
    </data_table>
  </data_manager>
</data_managers>
