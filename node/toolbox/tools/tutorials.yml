# The Tool Shed tools of "A short introduction to Galaxy" and "Galaxy Basics for genomics" (Galaxy 101).
# Install them with: galaxy-node tool install tutorials
tools:
  - { owner: devteam, name: fastqc, tool_panel_section_id: fasta_fastq }
  - { owner: devteam, name: fastq_quality_filter, tool_panel_section_id: fasta_fastq }
  - { owner: iuc, name: bedtools, tool_panel_section_id: bed }
  - { owner: iuc, name: datamash_ops, tool_panel_section_id: group }
  - { owner: bgruening, name: text_processing, tool_panel_section_id: textutil }
