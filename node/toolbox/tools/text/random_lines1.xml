<tool id="random_lines1" name="Select random lines" version="2.0.2" profile="21.05">
  <description>from a file</description>
  <macros>
    <import>../shared/citations.xml</import>
  </macros>
  <command detect_errors="exit_code"><![CDATA[
$__table_program__ random '$input' '$out_file1' '$num_lines'
#if $seed_source.seed_source_selector == "set_seed"
  '${seed_source.seed}'
#else
  "\$(od -An -N16 -tx4 /dev/urandom)"
#end if
  ]]></command>
  <inputs>
    <param name="num_lines" type="integer" value="1" min="0" label="Randomly select" help="lines"/>
    <param name="input" type="data" format="txt" label="from"/>
    <conditional name="seed_source">
      <param name="seed_source_selector" type="select" label="Set a random seed">
        <option value="no_seed" selected="true">Don't set seed</option>
        <option value="set_seed">Set seed</option>
      </param>
      <when value="no_seed"/>
      <when value="set_seed">
        <param name="seed" type="text" label="Random seed"/>
      </when>
    </conditional>
  </inputs>
  <outputs>
    <data name="out_file1" format_source="input" metadata_source="input"/>
  </outputs>
  <tests>
    <test expect_num_outputs="1">
      <param name="num_lines" value="10"/>
      <param name="input" value="few_1.fastq" ftype="txt"/>
      <param name="seed_source|seed_source_selector" value="set_seed"/>
      <param name="seed_source|seed" value="asdf"/>
      <output name="out_file1" file="expected/random_asdf.txt" ftype="txt"/>
    </test>
    <test expect_num_outputs="1">
      <param name="num_lines" value="10"/>
      <param name="input" value="few_1.fastq" ftype="txt"/>
      <param name="seed_source|seed_source_selector" value="set_seed"/>
      <param name="seed_source|seed" value="a seed: (1/2)"/>
      <output name="out_file1" file="expected/random_other.txt" ftype="txt"/>
    </test>
    <test expect_num_outputs="1">
      <param name="num_lines" value="2"/>
      <param name="input" value="names.txt" ftype="txt"/>
      <output name="out_file1" ftype="txt">
        <assert_contents>
          <has_n_lines n="2"/>
          <has_line_matching expression="r(7|38|51)" n="2"/>
        </assert_contents>
      </output>
    </test>
    <test expect_num_outputs="1">
      <param name="num_lines" value="6"/>
      <param name="input" value="left.tabular" ftype="tabular"/>
      <output name="out_file1" file="left.tabular" ftype="tabular">
        <assert_contents>
          <has_size size="45"/>
        </assert_contents>
      </output>
    </test>
    <test expect_num_outputs="1">
      <param name="num_lines" value="0"/>
      <param name="input" value="left.tabular" ftype="tabular"/>
      <output name="out_file1" ftype="tabular">
        <assert_contents>
          <has_size size="0"/>
        </assert_contents>
      </output>
    </test>
    <test expect_failure="true">
      <param name="num_lines" value="-1"/>
      <param name="input" value="left.tabular" ftype="tabular"/>
    </test>
  </tests>
  <help><![CDATA[
**What it does**

Chooses lines at random, each at most once, and keeps their order. The same seed always gives the same lines, here and
on other Galaxy servers. Asking for more lines than the dataset has is an error.
  ]]></help>
  <expand macro="cite_galaxy"/>
</tool>
