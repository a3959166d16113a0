<tool id="param_value_from_file" name="Parse parameter value" version="0.1.0" profile="24.2" tool_type="expression">
  <description>from a dataset</description>
  <macros>
    <import>../shared/citations.xml</import>
  </macros>
  <expression type="ecma5.1"><![CDATA[{
    if ($job.param_type === 'text' && $job.input1.file_size > 64000) {
      return { __error_message: 'the dataset is larger than the 64,000 bytes that a text value may have' };
    }
    const whole = $job.input1.contents;
    const word = whole.trim();
    const parsers = {
      text: () => ($job.remove_newlines ? word : whole),
      integer: () => (/^[-+]?[\d.]+e/i.test(word) ? Math.trunc(parseFloat(word)) : parseInt(word)),
      float: () => parseFloat(word),
      boolean: () => (/^(yes|true|1)$/i.test(word) ? true : /^(no|false|0)$/i.test(word) ? false : undefined),
    };
    const value = parsers[$job.param_type]();
    if (value !== undefined) return { value };
    return { __error_message: `"${word.slice(0, 100)}" is not one of yes, true, 1, no, false and 0` };
  }]]></expression>
  <inputs>
    <param name="input1" type="data" format="data" load_contents="64000" label="Dataset that holds the value"/>
    <param name="param_type" type="select" label="Type of the value">
      <option value="text">Text</option>
      <option value="integer">Integer</option>
      <option value="float">Float</option>
      <option value="boolean">Boolean</option>
    </param>
    <param name="remove_newlines" type="boolean" checked="true" label="Remove leading and trailing whitespace"/>
  </inputs>
  <outputs>
    <output type="text" name="text_param" from="value"><filter>param_type == 'text'</filter></output>
    <output type="integer" name="integer_param" from="value"><filter>param_type == 'integer'</filter></output>
    <output type="float" name="float_param" from="value"><filter>param_type == 'float'</filter></output>
    <output type="boolean" name="boolean_param" from="value"><filter>param_type == 'boolean'</filter></output>
  </outputs>
  <tests>
    <test expect_num_outputs="1">
      <param name="input1" value="number.txt" ftype="txt"/>
      <param name="param_type" value="integer"/>
      <output name="integer_param" value_json='42'/>
    </test>
    <test expect_num_outputs="1">
      <param name="input1" value="number.txt" ftype="txt"/>
      <param name="param_type" value="float"/>
      <output name="float_param" value_json='42.5'/>
    </test>
    <test expect_num_outputs="1">
      <param name="input1" value="number.txt" ftype="txt"/>
      <param name="param_type" value="text"/>
      <output name="text_param" value_json='"42.5 reads"'/>
    </test>
    <test expect_num_outputs="1">
      <param name="input1" value="number.txt" ftype="txt"/>
      <param name="param_type" value="text"/>
      <param name="remove_newlines" value="false"/>
      <output name="text_param" value_json='" 42.5 reads\n"'/>
    </test>
    <test expect_failure="true">
      <param name="input1" value="number.txt" ftype="txt"/>
      <param name="param_type" value="boolean"/>
    </test>
    <test expect_num_outputs="1">
      <param name="input1" value="exponent.txt" ftype="txt"/>
      <param name="param_type" value="integer"/>
      <output name="integer_param" value_json='1200000'/>
    </test>
  </tests>
  <help format="markdown"><![CDATA[
Turns the content of a dataset into a value that a workflow can connect to a parameter of a later step.

The first 64,000 bytes are read. A number ends at the first character that is not part of it; if there is no number, the value is null.
  ]]></help>
  <expand macro="cite_galaxy"/>
</tool>
