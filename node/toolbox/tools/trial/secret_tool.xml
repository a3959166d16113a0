<tool id="secret_tool" name="Check credentials" version="1.0.0" profile="25.1">
  <description>for trying out tool credentials</description>
  <macros>
    <import>../shared/citations.xml</import>
  </macros>
  <requirements>
    <credentials name="service1" version="v1" label="Example service" description="Enter any values. No service is contacted.">
      <variable name="server" inject_as_env="EXAMPLE_SERVER" label="Server"/>
      <secret name="username" inject_as_env="EXAMPLE_USER" label="User name"/>
      <secret name="password" inject_as_env="EXAMPLE_PASSWORD" label="Password" optional="true"/>
    </credentials>
  </requirements>
  <command><![CDATA[
printf 'server\t%s\nusername\t%s\npassword\t%s\n'
  "\$EXAMPLE_SERVER" "\${EXAMPLE_USER:+set}" "\${EXAMPLE_PASSWORD:+set}" > '$output'
  ]]></command>
  <inputs/>
  <outputs>
    <data name="output" format="tabular"/>
  </outputs>
  <tests>
    <test expect_num_outputs="1">
      <credentials name="service1">
        <variable name="server" value="https://example.org"/>
        <secret name="username" value="user"/>
      </credentials>
      <output name="output" ftype="tabular">
        <assert_contents>
          <has_line line="server&#9;https://example.org"/>
          <has_line line="username&#9;set"/>
          <has_line line="password&#9;"/>
        </assert_contents>
      </output>
    </test>
    <test expect_failure="true"/>
  </tests>
  <help>Reports which of your credentials reached the job, without showing the secrets.</help>
  <expand macro="cite_coreutils"/>
</tool>
