<tool id="mirror" name="Mirror" version="1.0" profile="23.0">
  <command detect_errors="exit_code"><![CDATA[
    #for $key in $input.keys()
      echo '$key' | cat - '$input[$key]' > '$out[$key]' &&
    #end for
    true
  ]]></command>
  <inputs>
    <param name="input" type="data_collection" collection_type="list" format="data"/>
  </inputs>
  <outputs>
    <collection name="out" type="list" structured_like="input" inherit_format="true"/>
  </outputs>
</tool>
