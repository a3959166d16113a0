<tool id="bcftools_filter" name="bcftools filter" version="1.16" profile="24.2">
  <description>Apply fixed-threshold filters</description>
  <macros>
    <import>../shared/macros.xml</import>
    <import>bcftools_macros.xml</import>
  </macros>
  <expand macro="bcftools_facts">
    <edam_operations>
      <edam_operation>operation_3675</edam_operation>
    </edam_operations>
  </expand>
  <command detect_errors="exit_code"><![CDATA[
@ADDTHREADS@
@LINK_CALLS@
@LINK_TARGETS@
bcftools filter
@TARGETS@
@EXPRESSION@
#if str($soft.selector) == 'unique'
--soft-filter +
#elif str($soft.selector) == 'name'
--soft-filter '$soft.name'
#end if
#if str($mode) not in ('', 'None')
--mode '${''.join(str($mode).split(','))}'
#end if
#if str($SnpGap) != ''
--SnpGap $SnpGap
#end if
#if str($IndelGap) != ''
--IndelGap $IndelGap
#end if
#if str($set_GTs) != ''
--set-GTs '$set_GTs'
#end if
--output-type '$output_type' --threads \$addthreads --output result $calls &&
mv result '$output_file'
  ]]></command>
  <inputs>
    <expand macro="vcf_input"/>
    <expand macro="expression"/>
    <conditional name="soft">
      <param name="selector" argument="--soft-filter" type="select" label="Sites that fail">
        <option value="remove" selected="true">are removed</option>
        <option value="name">get a name in the FILTER column</option>
        <option value="unique">get a generated name in the FILTER column</option>
      </param>
      <when value="remove"/>
      <when value="name">
        <param name="name" type="text" value="LowQual" label="Name of the filter">
          <sanitizer invalid_char="_">
            <valid initial="string.letters,string.digits">
              <add value="._-"/>
            </valid>
            <mapping initial="none"/>
          </sanitizer>
          <validator type="regex" message="A letter, then letters, digits, dots, dashes and underscores.">^[A-Za-z][A-Za-z0-9._-]{0,100}$</validator>
        </param>
      </when>
      <when value="unique"/>
    </conditional>
    <param argument="--mode" type="select" multiple="true" optional="true" display="checkboxes" label="How to update the FILTER column">
      <option value="+">Append to existing filter names</option>
      <option value="x">Sites that pass become PASS</option>
    </param>
    <param argument="--SnpGap" type="integer" optional="true" min="0" label="Filter SNPs within this distance of an indel"/>
    <param argument="--IndelGap" type="integer" optional="true" min="0" label="Filter indels within this distance of each other" help="One indel of each cluster passes."/>
    <param argument="--set-GTs" type="select" label="Genotypes of samples that fail">
      <option value="" selected="true">stay as they are</option>
      <option value=".">become missing</option>
      <option value="0">become reference</option>
    </param>
    <expand macro="targets"/>
    <expand macro="output_type"/>
  </inputs>
  <outputs>
    <expand macro="vcf_output"/>
  </outputs>
  <tests>
    <test expect_num_outputs="1">
      <param name="input_file" value="calls.vcf" ftype="vcf"/>
      <conditional name="select">
        <param name="selector" value="exclude"/>
        <param name="expression" value="QUAL&lt;100 || INFO/DP&lt;5"/>
      </conditional>
      <conditional name="soft">
        <param name="selector" value="name"/>
        <param name="name" value="LowQual"/>
      </conditional>
      <param name="mode" value="+,x"/>
      <output name="output_file" ftype="vcf">
        <assert_contents>
          <expand macro="no_paths_of_the_node"/>
          <has_line_matching expression="lambda\t1344\t.*\tLowQual\t.*"/>
          <has_line_matching expression="lambda\t1104\t.*\tPASS\t.*"/>
          <has_line_matching expression="lambda\t[0-9]+\t.*" n="11"/>
        </assert_contents>
      </output>
    </test>
    <test expect_num_outputs="1">
      <param name="input_file" value="calls.vcf.gz" ftype="vcf_bgzip"/>
      <conditional name="select">
        <param name="selector" value="include"/>
        <param name="expression" value="TYPE!='mnp' &amp;&amp; QUAL&gt;80"/>
      </conditional>
      <param name="SnpGap" value="60"/>
      <param name="output_type" value="z"/>
      <output name="output_file" ftype="vcf_bgzip" decompress="true">
        <assert_contents>
          <expand macro="no_paths_of_the_node"/>
          <has_text text="lambda&#9;1104&#9;"/>
          <has_text text="lambda&#9;3316&#9;" negate="true"/>
        </assert_contents>
      </output>
    </test>
    <test expect_failure="true">
      <param name="input_file" value="calls.vcf" ftype="vcf"/>
      <conditional name="select">
        <param name="selector" value="include"/>
        <param name="expression" value="perl:/tmp/x.pl; perl.f(INFO/DP)"/>
      </conditional>
    </test>
  </tests>
  <help format="markdown"><![CDATA[
**What it does**

Filters variants by an expression, and by their distance from indels. Sites that fail are removed, or marked in the
FILTER column.

**Expressions** compare columns (`QUAL`, `POS`, `TYPE`, `FILTER`), INFO fields (`INFO/DP`, or `DP`) and fields of the
samples (`FMT/DP`, `GT`) with `<`, `<=`, `>`, `>=`, `=`, `!=`, `~` for regular expressions, `&&`, `||` and brackets. Put
text in double quotes. Expressions that would read a file or run a script are rejected.
  ]]></help>
  <expand macro="bcftools_citations"/>
</tool>
