<macros>
  <token name="@TOOL_VERSION@">1.2</token>
  <xml name="separator">
    <param name="separator" type="select" label="Separator">
      <option value="tab" selected="true">Tab</option>
      <option value="comma">Comma</option>
      <yield/>
    </param>
  </xml>
</macros>
