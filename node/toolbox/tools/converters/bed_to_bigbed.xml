<tool id="bed_to_bigBed" name="BED-to-bigBed" version="1.0.1" profile="24.2">
  <description>converter</description>
  <macros>
    <import>../shared/converters.xml</import>
  </macros>
  <edam_operations>
    <edam_operation>operation_3434</edam_operation>
  </edam_operations>
  <command detect_errors="exit_code"><![CDATA[
$__table_program__ check-bigbed '$input1' items '$chromInfo' &&
## A stable sort keeps the order of a dataset that is already sorted.
LC_ALL=C sort -s -S 128M -T . -k1,1 -k2,2n -o items items &&
cut -f 1,3 items > items.ends &&
LC_ALL=C sort -S 128M -T . -k1,1 -k2,2n -o items.ends items.ends &&
$__table_program__ bigbed items '$out_file1' '$chromInfo'
#if $settings.settingsType == 'full'
$settings.blockSize $settings.itemsPerSlot $settings.unc
#else
256 512
#end if
  ]]></command>
  <inputs>
    <param name="input1" type="data" format="bed" label="Convert">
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
        <param name="itemsPerSlot" type="integer" value="512" min="1" max="65535" label="Items in each block of data"/>
        <param name="unc" type="boolean" truevalue="-unc" falsevalue="" label="Do not use compression"/>
      </when>
    </conditional>
  </inputs>
  <outputs>
    <data name="out_file1" format="bigbed"/>
  </outputs>
  <tests>
    <test expect_num_outputs="1">
      <param name="input1" value="spliced.bed" ftype="bed" dbkey="lambda"/>
      <conditional name="settings">
        <param name="settingsType" value="full"/>
        <param name="unc" value="true"/>
      </conditional>
      <output name="out_file1" ftype="bigbed">
        <assert_contents>
          <has_text text="int[blockCount] blockSizes"/>
          <has_text text="minus&#9;0&#9;-&#9;310&#9;380"/>
        </assert_contents>
      </output>
    </test>
  </tests>
  <help format="markdown"><![CDATA[
**What it does**

Writes intervals as bigBed, an indexed format from which genome browsers fetch only the region on display. The dataset needs
a genome build whose chromosome lengths the node knows, such as a custom build. Intervals may come in any order.

Columns that do not follow BED's rules, such as a score above 1000, are stored as extra fields, together with all columns
after them. The dataset's Info then says so.
  ]]></help>
  <expand macro="cite_bigwig"/>
</tool>
