<macros>
  <!-- Sets the shell's variable "text" to the dataset $source, or to a copy in UTF-8 if it has lines in Latin-1. In a
       UTF-8 locale, not even "." matches their bytes. The first search only saves time. -->
  <token name="@SET_TEXT@"><![CDATA[text='$source' &&
if LC_ALL=C grep -a -q -P '[\x80-\xff]' -- "\$text" && LC_ALL=C.UTF-8 grep -a -q -v -x '.*' -- "\$text" ; then
  $__table_program__ utf8 "\$text" utf8.txt && text=utf8.txt ;
fi]]></token>
  <!-- Starts awk with fields.awk on the file lines.txt, which is made from $input. $delimiter_code is a form's value. -->
  <token name="@AWK_WITH_FIELDS@"><![CDATA[#set $separator, $separator_name = {
  'T': ('\\t', 'tabs'), 'Sp': ('[ \\t\\r\\f\\v]+', 'white space'), 'Dt': ('[.]', 'dots'), 'C': (',', 'commas'),
  'D': ('-', 'dashes'), 'U': ('_', 'underscores'), 'P': ('[|]', 'pipes')}[$delimiter_code]
sh '$__tool_directory__/../shared/without-cr.sh' '$input' lines.txt &&
LC_ALL=C awk -v separator='$separator' -v separator_name='$separator_name' -f '$__tool_directory__/../shared/fields.awk']]></token>
</macros>
