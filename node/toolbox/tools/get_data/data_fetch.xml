<tool id="__DATA_FETCH__" name="Data Fetch" version="0.1.0" profile="21.05" tool_type="node" hidden="true">
  <description>of the upload dialog</description>
  <inputs>
    <param name="request_version" type="hidden" value="1"/>
    <param name="request_json" type="hidden"/>
    <param name="file_count" type="hidden" value="0"/>
  </inputs>
  <outputs/>
  <help>Imports data into a history. Used by the upload dialog.</help>
</tool>
