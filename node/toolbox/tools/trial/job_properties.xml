<tool id="job_properties" name="Job properties" version="1.0.0" profile="16.01">
  <description>for trying out how a job ends</description>
  <macros>
    <import>../shared/citations.xml</import>
  </macros>
  <stdio>
    <exit_code range="127" level="fatal" description="Failing exit code."/>
  </stdio>
  <version_command>echo v1.1</version_command>
  <command><![CDATA[
sleep '$sleepsecs' &&
#if $thebool
echo 'The bool is true' && echo 'The bool is really true' 1>&2 && echo 'This is a line of text.' > '$out_file1'
#else
echo 'The bool is not true' && echo 'The bool is very not true' 1>&2 && echo 'This is a different line of text.' > '$out_file1' && sh -c 'exit 2'
#end if
#if $failbool
; sh -c 'exit 127'
#end if
  ]]></command>
  <inputs>
    <param name="sleepsecs" type="integer" value="0" label="Seconds to wait"/>
    <param name="thebool" type="boolean" label="The boolean property"/>
    <param name="failbool" type="boolean" checked="false" label="The failure property"/>
  </inputs>
  <outputs>
    <data name="out_file1" format="txt"/>
  </outputs>
  <tests>
    <test expect_num_outputs="1" expect_exit_code="0">
      <param name="thebool" value="true"/>
      <output name="out_file1" ftype="txt">
        <assert_contents>
          <has_line line="This is a line of text."/>
          <has_size size="24"/>
        </assert_contents>
      </output>
      <assert_stdout>
        <has_line line="The bool is true"/>
      </assert_stdout>
      <assert_stderr>
        <has_line line="The bool is really true"/>
      </assert_stderr>
    </test>
    <test expect_num_outputs="1" expect_exit_code="2">
      <param name="thebool" value="false"/>
      <output name="out_file1" ftype="txt">
        <assert_contents>
          <has_line line="This is a different line of text."/>
          <has_size size="34"/>
        </assert_contents>
      </output>
      <assert_stdout>
        <has_line line="The bool is not true"/>
      </assert_stdout>
      <assert_stderr>
        <has_line line="The bool is very not true"/>
      </assert_stderr>
    </test>
    <test expect_failure="true" expect_exit_code="127">
      <param name="thebool" value="true"/>
      <param name="failbool" value="true"/>
      <assert_stdout>
        <has_line line="The bool is true"/>
      </assert_stdout>
      <assert_stderr>
        <has_line line="The bool is really true"/>
      </assert_stderr>
    </test>
  </tests>
  <help>Writes to both outputs and exits with code 0, 2 or 127; only 127 counts as a failure.</help>
  <expand macro="cite_coreutils"/>
</tool>
