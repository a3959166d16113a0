<tool id="Grep1" name="Select" version="1.0.4" profile="21.05">
  <description>lines that match an expression</description>
  <macros>
    <import>../shared/citations.xml</import>
    <import>../shared/text.xml</import>
    <!-- $gnu_pattern: the pattern with GNU's anchors and {,n} translated to Perl's. Brackets are left as they are. -->
    <token name="@GNU_PATTERN@"><![CDATA[#import re
#set $anchors = {'<': r'\b(?=\w)', '>': r'\b(?<=\w)', '`': '^', "'": r'\z'}
#set $gnu_pattern = str($pattern)
#if len($gnu_pattern) <= 100000 and any([$one in $gnu_pattern for $one in ['{,'] + [chr(92) + $key for $key in $anchors]])
  #set $parts = re.split(r'(\[\^?\]?(?:\[:\w+:\]|\\.|[^\]])*\]?|\\.|\{,)', $gnu_pattern)
  #set $meanings = dict([(chr(92) + $key, $anchors[$key]) for $key in $anchors] + [('{,', '{0,')])
  #set $gnu_pattern = ''.join([$meanings.get($part, $part) for $part in $parts])
#end if
]]></token>
  </macros>
  <edam_operations>
    <edam_operation>operation_3695</edam_operation>
  </edam_operations>
  <command detect_errors="exit_code"><![CDATA[
@GNU_PATTERN@
#set $source = $input
@SET_TEXT@ &&
## The CR of a Windows line ending would keep the anchor for a line's end from matching, unless the pattern expects it.
#if chr(92) + 'r' not in str($pattern)
  sh '$__tool_directory__/../shared/without-cr.sh' "\$text" lines.txt && text=lines.txt &&
#end if
## Exit code 1 only means that no line was selected.
select_lines() { LC_ALL=C.UTF-8 grep -a -P $invert "\$@" -f '$pattern_file' || [ \$? -eq 1 ] ; } &&
if [ "\$text" -ef '$input' ] ; then
  #if $keep_header
    head -n 1 -- '$input' && tail -n +2 -- '$input' | select_lines ;
  #else
    select_lines < '$input' ;
  #end if
else
  ## The copy is searched, and the original lines are written.
  select_lines -n < "\$text" > numbered.txt &&
  LC_ALL=C awk -v header=${1 if $keep_header else 0} '
    { while (wanted < NR && (getline line < "numbered.txt") > 0) wanted = substr(line, 1, index(line, ":") - 1) + 0 }
    NR <= header || NR == wanted
  ' '$input' ;
fi > '$out_file1'
#if $gnu_pattern != str($pattern)
## Count the lines that only the other reading matches. An error in that reading must not affect the job.
&& missed=\$(tail -n +${2 if $keep_header else 1} -- '$input' | LC_ALL=C.UTF-8 grep -a -P -f '$gnu_file' 2>/dev/null |
  LC_ALL=C.UTF-8 grep -a -P -v -c -f '$pattern_file' 2>/dev/null || true) &&
if [ "\${missed:-0}" -gt 0 ] ; then printf '%s line(s) did not match, because ' "\$missed" && cat '$note_file' ; fi
#end if
  ]]></command>
  <configfiles>
    <!-- A leading + is not a valid quantifier, so treat it as a literal strand sign. -->
    <configfile name="pattern_file">${str(chr(92) if str($pattern).startswith('+') else '')}$pattern</configfile>
    <configfile name="gnu_file"><![CDATA[@GNU_PATTERN@${str(chr(92) if str($pattern).startswith('+') else '')}$gnu_pattern]]></configfile>
    <configfile name="note_file"><![CDATA[#raw
a Perl pattern reads \<, \>, \`, \' and {,n} as plain characters. Write \b for the start or end of a word, ^ and $ for those of a line, and {0,n} for a repetition.
#end raw]]></configfile>
  </configfiles>
  <inputs>
    <param name="input" type="data" format="txt" label="Select lines from"/>
    <param name="invert" type="select" label="that">
      <option value="">Matching</option>
      <option value="-v">NOT Matching</option>
    </param>
    <param name="pattern" type="text" value="^chr([0-9A-Za-z])+" label="the pattern" help="Text or a Perl regular expression.">
      <sanitizer sanitize="false"/>
    </param>
    <param name="keep_header" type="boolean" checked="false" label="Keep header line"/>
  </inputs>
  <outputs>
    <data name="out_file1" format_source="input" metadata_source="input"/>
  </outputs>
  <tests>
    <test expect_num_outputs="1">
      <param name="input" value="table.tabular" ftype="tabular"/>
      <param name="pattern" value="^chr\d+\s"/>
      <param name="invert" value=""/>
      <output name="out_file1" file="expected/matching.tabular" ftype="tabular">
        <assert_contents>
          <has_size size="91"/>
        </assert_contents>
      </output>
    </test>
    <test expect_num_outputs="1">
      <param name="input" value="table.tabular" ftype="tabular"/>
      <param name="pattern" value="^chr1\b|^#"/>
      <param name="invert" value="-v"/>
      <param name="keep_header" value="true"/>
      <output name="out_file1" file="expected/not_matching.tabular" ftype="tabular">
        <assert_contents>
          <has_size size="81"/>
        </assert_contents>
      </output>
    </test>
    <test expect_num_outputs="1">
      <param name="input" value="odd.txt" ftype="txt"/>
      <param name="pattern" value="it's|&quot;q&quot;|\$HOME"/>
      <param name="invert" value=""/>
      <output name="out_file1" file="expected/quotes.txt" ftype="txt">
        <assert_contents>
          <has_size size="20"/>
        </assert_contents>
      </output>
    </test>
    <test expect_num_outputs="1">
      <param name="input" value="odd.txt" ftype="txt"/>
      <param name="pattern" value="--version"/>
      <param name="invert" value=""/>
      <output name="out_file1" ftype="txt">
        <assert_contents>
          <has_line line="--version&#9;end"/>
          <has_n_lines n="1"/>
        </assert_contents>
      </output>
    </test>
    <test expect_num_outputs="1">
      <param name="input" value="odd.txt" ftype="txt"/>
      <param name="pattern" value="'; touch escaped; echo '"/>
      <param name="invert" value=""/>
      <output name="out_file1" ftype="txt">
        <assert_contents>
          <has_size size="0"/>
        </assert_contents>
      </output>
    </test>
    <test expect_num_outputs="1">
      <param name="input" value="odd.txt" ftype="txt"/>
      <param name="pattern" value="nowhere"/>
      <param name="invert" value="-v"/>
      <output name="out_file1" file="odd.txt" ftype="txt">
        <assert_contents>
          <has_size size="50"/>
        </assert_contents>
      </output>
    </test>
    <test expect_failure="true">
      <param name="input" value="odd.txt" ftype="txt"/>
      <param name="pattern" value="("/>
      <param name="invert" value=""/>
      <assert_stderr>
        <has_text text="missing"/>
      </assert_stderr>
    </test>
  </tests>
  <help><![CDATA[
**What it does**

Keeps the lines in which the pattern is found, or those in which it is not.

- **^** and **$** match the beginning and the end of a line
- **.** matches any character, **[a-z]** one of a range
- **\*** zero or more, **+** one or more, **?** zero or one, **{2,5}** two to five of the preceding item
- **\|** separates alternatives, **\d** is a digit, **\w** a letter, digit or underscore, **\s** white space
- ``\b`` is the start or end of a word. ``\<`` and ``\>`` are the characters < and >
- The rest of Perl's syntax works too: ``\t`` is a tab, and ``(?i)`` ignores case
  ]]></help>
  <expand macro="cite_grep"/>
</tool>
