<tool id="wig_to_bigWig" name="Wig/BedGraph-to-bigWig" version="1.1.1" profile="24.2">
  <description>converter</description>
  <macros>
    <import>../shared/converters.xml</import>
  </macros>
  <edam_operations>
    <edam_operation>operation_3434</edam_operation>
  </edam_operations>
  <command detect_errors="exit_code"><![CDATA[
#set $clipping = str($settings.clip) if $settings.settingsType == 'full' else '-clip'
$__table_program__ wiggle '$input1' items '$chromInfo' $clipping &&
@SORT_ITEMS@ &&
$__table_program__ bigwig items '$out_file1' '$chromInfo'
#if $settings.settingsType == 'full'
$settings.blockSize $settings.itemsPerSlot $settings.unc
#else
256 1024
#end if
  ]]></command>
  <inputs>
    <param name="input1" type="data" format="wig,bedgraph" label="Convert">
      <validator type="unspecified_build"/>
    </param>
    <conditional name="settings">
      <param name="settingsType" type="select" label="Converter settings to use">
        <option value="preset">Default</option>
        <option value="full">Full parameter list</option>
      </param>
      <when value="preset"/>
      <when value="full">
        <param name="blockSize" type="integer" value="256" min="2" max="65535" label="Entries in each node of the index"/>
        <param name="itemsPerSlot" type="integer" value="1024" min="1" max="65535" label="Items in each block of data"/>
        <param name="clip" type="boolean" truevalue="-clip" falsevalue="" checked="true" label="Clip chromosome positions" help="Items that end beyond their chromosome are omitted. Without this, they fail the job."/>
        <param name="unc" type="boolean" truevalue="-unc" falsevalue="" label="Do not use compression"/>
      </when>
    </conditional>
  </inputs>
  <outputs>
    <data name="out_file1" format="bigwig"/>
  </outputs>
  <tests>
    <test expect_num_outputs="1">
      <param name="input1" value="signal.wig" ftype="wig" dbkey="lambda"/>
      <output name="out_file1" ftype="bigwig">
        <assert_contents>
          <has_text text="lambda"/>
        </assert_contents>
      </output>
    </test>
    <test expect_failure="true">
      <param name="input1" value="signal.wig" ftype="wig" dbkey="lambda"/>
      <conditional name="settings">
        <param name="settingsType" value="full"/>
        <param name="clip" value="false"/>
      </conditional>
      <assert_stderr>
        <has_text text="The chromosome ends at 6000"/>
      </assert_stderr>
    </test>
  </tests>
  <help format="markdown"><![CDATA[
**What it does**

Writes values along a genome as bigWig. The dataset needs a genome build whose chromosome lengths the node knows, such as a
custom build. Items may come in any order, but must not overlap.
  ]]></help>
  <expand macro="cite_bigwig"/>
</tool>
