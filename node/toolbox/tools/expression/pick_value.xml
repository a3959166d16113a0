<tool id="pick_value" name="Pick parameter value" version="0.1.0" profile="24.2" tool_type="expression">
  <description>from the branch of a workflow that ran</description>
  <macros>
    <import>../shared/citations.xml</import>
    <xml name="type">
      <param name="param_type" type="select" label="Type of the values">
        <option value="data">Data</option>
        <option value="text">Text</option>
        <option value="integer">Integer</option>
        <option value="float">Float</option>
        <option value="boolean">Boolean</option>
      </param>
    </xml>
    <xml name="candidates" tokens="type">
      <repeat name="pick_from" title="Candidate"><param name="value" type="@TYPE@" format="data" optional="true" label="Value"/></repeat>
    </xml>
    <xml name="plain">
      <conditional name="type_cond">
        <expand macro="type"/>
        <when value="data"><expand macro="candidates" type="data"/></when>
        <when value="text"><expand macro="candidates" type="text"/></when>
        <when value="integer"><expand macro="candidates" type="integer"/></when>
        <when value="float"><expand macro="candidates" type="float"/></when>
        <when value="boolean"><expand macro="candidates" type="boolean"/></when>
      </conditional>
    </xml>
    <xml name="with_default">
      <conditional name="type_cond">
        <expand macro="type"/>
        <when value="data"><expand macro="candidates" type="data"/><param name="default_value" type="data" format="data" label="Default"/></when>
        <when value="text"><expand macro="candidates" type="text"/><param name="default_value" type="text" label="Default"/></when>
        <when value="integer"><expand macro="candidates" type="integer"/><param name="default_value" type="integer" optional="true" label="Default"/></when>
        <when value="float"><expand macro="candidates" type="float"/><param name="default_value" type="float" optional="true" label="Default"/></when>
        <when value="boolean"><expand macro="candidates" type="boolean"/><param name="default_value" type="boolean" label="Default"/></when>
      </conditional>
    </xml>
  </macros>
  <expression type="ecma5.1"><![CDATA[{
    const { pick_style: style, type_cond: given } = $job.style_cond;
    const present = given.pick_from.map(({ value }) => value).filter((value) => value !== null);
    const [least, most] = { only: [1, 1], first_or_error: [1, Infinity] }[style] ?? [0, Infinity];
    if (present.length < least || present.length > most) {
      return { __error_message: `${present.length} candidates have a value, but one is required` };
    }
    const picked = present[0] ?? given.default_value ?? null;
    return { value: picked?.src ?? picked };
  }]]></expression>
  <inputs>
    <conditional name="style_cond">
      <param name="pick_style" type="select" label="Pick">
        <option value="first">the first value, or null</option>
        <option value="first_or_default">the first value, or a default</option>
        <option value="first_or_error">the first value, and fail if there is none</option>
        <option value="only">the only value, and fail if there is not exactly one</option>
      </param>
      <when value="first"><expand macro="plain"/></when>
      <when value="first_or_default"><expand macro="with_default"/></when>
      <when value="first_or_error"><expand macro="plain"/></when>
      <when value="only"><expand macro="plain"/></when>
    </conditional>
  </inputs>
  <outputs>
    <output type="text" name="text_param" from="value"><filter>style_cond['type_cond']['param_type'] == 'text'</filter></output>
    <output type="integer" name="integer_param" from="value"><filter>style_cond['type_cond']['param_type'] == 'integer'</filter></output>
    <output type="float" name="float_param" from="value"><filter>style_cond['type_cond']['param_type'] == 'float'</filter></output>
    <output type="boolean" name="boolean_param" from="value"><filter>style_cond['type_cond']['param_type'] == 'boolean'</filter></output>
    <output type="data" name="data_param" from="value"><filter>style_cond['type_cond']['param_type'] == 'data'</filter></output>
  </outputs>
  <tests>
    <test expect_num_outputs="1">
      <param name="style_cond|pick_style" value="first"/>
      <param name="style_cond|type_cond|param_type" value="boolean"/>
      <param name="style_cond|type_cond|pick_from_0|value" value_json="null"/>
      <param name="style_cond|type_cond|pick_from_1|value" value="true"/>
      <output name="boolean_param" value_json="true"/>
    </test>
    <test expect_num_outputs="1">
      <param name="style_cond|pick_style" value="first"/>
      <param name="style_cond|type_cond|param_type" value="integer"/>
      <param name="style_cond|type_cond|pick_from_0|value" value="0"/>
      <param name="style_cond|type_cond|pick_from_1|value" value="7"/>
      <output name="integer_param" value_json="0"/>
    </test>
    <test expect_num_outputs="1">
      <param name="style_cond|pick_style" value="only"/>
      <param name="style_cond|type_cond|param_type" value="data"/>
      <param name="style_cond|type_cond|pick_from_0|value" value="genes.bed" ftype="bed"/>
      <output name="data_param" file="genes.bed" ftype="bed"/>
    </test>
    <test expect_failure="true">
      <param name="style_cond|pick_style" value="only"/>
      <param name="style_cond|type_cond|param_type" value="text"/>
      <param name="style_cond|type_cond|pick_from_0|value" value="a"/>
      <param name="style_cond|type_cond|pick_from_1|value" value="b"/>
    </test>
  </tests>
  <help format="markdown"><![CDATA[
Joins the branches of a workflow. The outputs of a skipped step and omitted optional inputs are null; this tool returns
the first value that is not null.
  ]]></help>
  <expand macro="cite_galaxy"/>
</tool>
