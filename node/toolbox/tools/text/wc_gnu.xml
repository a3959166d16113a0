<tool id="wc_gnu" name="Line/Word/Character count" version="1.0.0" profile="21.05">
  <description>of a dataset</description>
  <macros>
    <import>../shared/citations.xml</import>
    <import>../shared/text.xml</import>
  </macros>
  <command detect_errors="exit_code"><![CDATA[
#set $flags = {'lines': '-l', 'words': '-w', 'characters': '-m'}
#set $chosen = []
#for $name in ['lines', 'words', 'characters']
  #if $name in $options
    #silent $chosen.append($name)
  #end if
#end for
#set $source = $input1
#if $chosen == ['lines']
  text='$source' &&
#else
  @SET_TEXT@ &&
#end if
LC_ALL=C.UTF-8 wc
#for $name in $chosen
  ${flags[$name]}
#end for
< "\$text" > counts.txt &&
## wc counts line feeds, and so misses a last line without one.
#if 'lines' in $chosen
  unended=\$(tail -c 1 -- "\$text" | tr -d '\n' | wc -c) &&
#else
  unended=0 &&
#end if
{
#if $include_header
printf '\#%s\n' '${"\t".join($chosen)}' ;
#end if
awk -v OFS='\t' -v unended="\$unended" '{ \$1 = sprintf("%.0f", \$1 + unended); print }' counts.txt ; } > '$out_file1'
  ]]></command>
  <inputs>
    <param name="input1" type="data" format="txt" label="Text file"/>
    <param name="options" type="select" multiple="true" validate_empty="true" display="checkboxes" label="Desired values">
      <option value="lines" selected="true">Line count</option>
      <option value="words" selected="true">Word count</option>
      <option value="characters" selected="true">Character count</option>
      <validator type="no_options" message="You must pick at least one attribute to count."/>
    </param>
    <param name="include_header" type="boolean" checked="true" label="Include Output header"/>
  </inputs>
  <outputs>
    <data name="out_file1" format="tabular"/>
  </outputs>
  <tests>
    <test expect_num_outputs="1">
      <param name="input1" value="odd.txt" ftype="txt"/>
      <param name="options" value="lines,words,characters"/>
      <param name="include_header" value="true"/>
      <output name="out_file1" file="expected/counted.tabular" ftype="tabular">
        <assert_contents>
          <has_size size="31"/>
        </assert_contents>
      </output>
    </test>
    <test expect_num_outputs="1">
      <param name="input1" value="rows.tabular" ftype="tabular"/>
      <param name="options" value="lines"/>
      <param name="include_header" value="false"/>
      <output name="out_file1" ftype="tabular">
        <assert_contents>
          <has_line line="6"/>
          <has_size size="2"/>
        </assert_contents>
      </output>
    </test>
    <test expect_num_outputs="1">
      <param name="input1" value="left.tabular" ftype="tabular"/>
      <param name="options" value="characters,lines"/>
      <param name="include_header" value="true"/>
      <output name="out_file1" ftype="tabular">
        <assert_contents>
          <has_line line="#lines&#9;characters"/>
          <has_line line="6&#9;45"/>
          <has_n_lines n="2"/>
        </assert_contents>
      </output>
    </test>
    <test expect_failure="true">
      <param name="input1" value="names.txt" ftype="txt"/>
      <param name="options" value="pages"/>
    </test>
  </tests>
  <help><![CDATA[
**What it does**

Counts lines, words and characters of a dataset.
  ]]></help>
  <expand macro="cite_coreutils"/>
</tool>
