<macros>
  <!-- Reads the input only after the test has created the gate file. Fails if the test has removed the marker. -->
  <token name="@READ@"><![CDATA[touch '$marker' && until [ -e '$gate' ]; do [ -e '$marker' ] || exit 1; sleep 1; done && cat '$input']]></token>
  <xml name="inputs">
    <inputs>
      <param name="input" type="data"/>
      <param name="gate" type="text"/>
      <param name="marker" type="text"/>
    </inputs>
  </xml>
</macros>
