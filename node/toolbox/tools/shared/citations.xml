<macros>
  <!-- Citations for tools that mainly use standard Unix programs. -->
  <xml name="cite_awk">
    <citations>
      <citation type="bibtex">@book{awk, title = {The AWK Programming Language}, author = {Aho, Alfred V. and Kernighan, Brian W. and Weinberger, Peter J.}, publisher = {Addison-Wesley}, year = {1988}}</citation>
    </citations>
  </xml>
  <xml name="cite_coreutils">
    <citations>
      <citation type="bibtex">@misc{coreutils, title = {GNU Core Utilities}, author = {{Free Software Foundation}}, url = {https://www.gnu.org/software/coreutils/}}</citation>
    </citations>
  </xml>
  <xml name="cite_grep">
    <citations>
      <citation type="bibtex">@misc{grep, title = {GNU Grep}, author = {{Free Software Foundation}}, url = {https://www.gnu.org/software/grep/}}</citation>
    </citations>
  </xml>
  <xml name="cite_datamash">
    <citations>
      <citation type="bibtex">@misc{datamash, title = {GNU Datamash}, author = {Gordon, Assaf}, url = {https://www.gnu.org/software/datamash/}}</citation>
    </citations>
  </xml>
  <xml name="cite_galaxy">
    <citations>
      <citation type="bibtex">@misc{galaxy, title = {Galaxy}, author = {{The Galaxy Community}}, url = {https://galaxyproject.org/}}</citation>
    </citations>
  </xml>
</macros>
