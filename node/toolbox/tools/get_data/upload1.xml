<tool id="upload1" name="Upload File" version="1.1.7" profile="21.05" tool_type="node">
  <description>from your computer</description>
  <inputs>
    <param name="file_type" type="text" value="auto" label="File Format"/>
    <param name="dbkey" type="genomebuild" label="Genome"/>
    <repeat name="files" title="Files" min="1">
      <param name="url_paste" type="text" area="true" label="URL/Text"/>
      <param name="NAME" type="hidden"/>
      <param name="to_posix_lines" type="hidden" value="Yes"/>
      <param name="space_to_tab" type="hidden"/>
      <param name="auto_decompress" type="hidden" value="Yes"/>
    </repeat>
  </inputs>
  <outputs/>
  <help><![CDATA[
**Auto-detect**

The format is detected from the content, for example html, json, fasta, fastqsanger, bed, tabular, csv or plain text.
Unrecognised files are stored unchanged.
  ]]></help>
</tool>
