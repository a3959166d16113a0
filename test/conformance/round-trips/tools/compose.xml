<tool id="compose" name="Compose" version="1.0" profile="23.0">
  <command detect_errors="exit_code"><![CDATA[
    cat '$input' > '$out' &&
    #for $one in $more
      cat '$one.other' >> '$out' &&
    #end for
    #if $ending.kind == 'word'
      echo '$ending.word' >> '$out' &&
    #end if
    echo '$options.count' | tee '$count' >> '$out'
  ]]></command>
  <inputs>
    <param name="input" type="data" format="data"/>
    <repeat name="more" title="More">
      <param name="other" type="data" format="data"/>
    </repeat>
    <conditional name="ending">
      <param name="kind" type="select">
        <option value="none">None</option>
        <option value="word">Word</option>
      </param>
      <when value="none"/>
      <when value="word">
        <param name="word" type="text"/>
      </when>
    </conditional>
    <section name="options" title="Options">
      <param name="count" type="integer" value="1"/>
    </section>
  </inputs>
  <outputs>
    <data name="out" format="txt"/>
    <data name="count" format="tabular"/>
  </outputs>
</tool>
