<tool id="CONVERTER_molecules" name="OpenBabel converter for molecular formats" version="2.4.1" profile="24.2" hidden="true">
  <description>between SMILES, InChI, SDF, MOL, MOL2 and CML</description>
  <edam_operations>
    <edam_operation>operation_0335</edam_operation>
  </edam_operations>
  <requirements>
    <requirement type="package" version="3.1.1">openbabel</requirement>
  </requirements>
  <version_command>obabel -V</version_command>
  <command detect_errors="exit_code"><![CDATA[
#set $formats = [$kind for $kind in ['sdf', 'smi', 'inchi', 'mol2', 'cml', 'mol'] if $input.is_of_type($kind)]
#set $target = 'can' if str($__target_datatype__) == 'smi' else str($__target_datatype__)
#set $records = {'sdf': '/^M  END/', 'mol': '/^M  END/', 'mol2': '/^@<TRIPOS>MOLECULE/', 'smi': 'NF && !/^#/', 'inchi': '/InChI=/', 'cml': '/<molecule[ >]/'}
obabel -i$formats[0] '$input' -o$target -O converted -e &&
## Open Babel skips the molecules that it cannot read or write, and still succeeds.
given=\$(awk '${records[$formats[0]]} { count++ } END { print count + 0 }' '$input') &&
written=\$(awk '${records[str($__target_datatype__)]} { count++ } END { print count + 0 }' converted) &&
if [ \$written -lt \$given ]; then
echo "Only \$written of \$given molecules could be converted. Correct or remove those that Open Babel names above." >&2; exit 1; fi &&
if [ -s '$input' ] && [ ! -s converted ]; then echo 'The dataset has no valid molecule.' >&2; exit 1; fi &&
mv converted '$output'
  ]]></command>
  <inputs>
    <param name="input" type="data" format="sdf,smi,inchi,mol2,cml,mol" label="Dataset to convert"/>
    <param name="__target_datatype__" type="select" label="Target datatype">
      <option value="sdf">sdf</option>
      <option value="smi">smi</option>
      <option value="inchi">inchi</option>
      <option value="mol2">mol2</option>
      <option value="cml">cml</option>
      <option value="mol">mol</option>
    </param>
  </inputs>
  <outputs>
    <data name="output" format="sdf" label="${input.name} converted">
      <change_format>
        <when input="__target_datatype__" value="smi" format="smi"/>
        <when input="__target_datatype__" value="inchi" format="inchi"/>
        <when input="__target_datatype__" value="mol2" format="mol2"/>
        <when input="__target_datatype__" value="cml" format="cml"/>
        <when input="__target_datatype__" value="mol" format="mol"/>
      </change_format>
    </data>
  </outputs>
  <tests>
    <test expect_num_outputs="1">
      <param name="input" value="alcohols.smi" ftype="smi"/>
      <param name="__target_datatype__" value="inchi"/>
      <output name="output" ftype="inchi">
        <assert_contents>
          <has_n_lines n="2"/>
          <has_line line="InChI=1S/CH4O/c1-2/h2H,1H3"/>
        </assert_contents>
      </output>
    </test>
    <test expect_failure="true">
      <param name="input" value="names.txt" ftype="mol2"/>
      <assert_stderr>
        <has_text text="no valid molecule"/>
      </assert_stderr>
    </test>
  </tests>
  <help format="markdown"><![CDATA[
**What it does**

Converts molecules with Open Babel, which skips those that it cannot read and reports them in the job's messages.
  ]]></help>
  <citations>
    <citation type="doi">10.1186/1758-2946-3-33</citation>
  </citations>
</tool>
