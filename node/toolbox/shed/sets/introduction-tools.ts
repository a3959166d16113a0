/**
 * The tool set `introduction`: the Tool Shed tools of the topic "Introduction to Galaxy Analyses" of the Galaxy Training
 * Network (https://training.galaxyproject.org, CC BY 4.0).
 *
 * The tools are those that the Galaxy Codex lists for the topic's tutorials, from both their text and their workflows
 * (https://github.com/galaxyproject/galaxy_codex, MIT licence, commit 84e8dffc of 6 August 2026,
 * `communities/all/resources/tutorials.tsv`). The versions, and the tools that the Codex lists only as template
 * variables, were read from the tutorials and workflows in https://github.com/galaxyproject/training-material. Those
 * files were of various dates, so a tutorial may name a later version by now. The panel sections are our own choice.
 */
export const INTRODUCTION_TOOLS = {
  'FASTA/FASTQ': [
    'devteam/fastqc/fastqc 0.72',
    'devteam/fastq_quality_filter/cshl_fastq_quality_filter 1.0.1',
    'iuc/fastp/fastp 0.24.0+galaxy4',
    'iuc/multiqc/multiqc 1.27+galaxy3',
  ],
  'Text Manipulation': [
    'bgruening/split_file_on_column/tp_split_on_column 0.4 0.6',
    'bgruening/text_processing/tp_cat 0.1.0 0.1.1',
    'bgruening/text_processing/tp_cut_tool 1.1.0',
    'bgruening/text_processing/tp_head_tool 1.1.0',
    'bgruening/text_processing/tp_replace_in_column 1.1.3',
    'bgruening/text_processing/tp_sort_header_tool 1.1.1',
    'bgruening/text_processing/tp_sorted_uniq 1.1.0',
    'bgruening/text_processing/tp_tail_tool 1.1.0',
    'devteam/column_maker/Add_a_column1 1.6 2.0 2.1',
    'galaxyp/regex_find_replace/regex1 1.0.1',
    'galaxyp/regex_find_replace/regexColumn1 1.0.1',
    'iuc/column_remove_by_header/column_remove_by_header 0.0.1 1.0',
  ],
  'Join, Subtract and Group': ['iuc/datamash_ops/datamash_ops 1.1.0 1.1.0+galaxy2'],
  BED: ['iuc/bedtools/bedtools_intersectbed 2.30.0+galaxy1'],
  'Operate on Genomic Intervals': ['devteam/get_flanks/get_flanks1 1.0.0', 'devteam/intersect/gops_intersect_1 1.0.0'],
  'Graph/Display Data': [
    'bgruening/imagemagick_image_montage/imagemagick_image_montage 7.1.2-2+galaxy1',
    'iuc/ggplot2_histogram/ggplot2_histogram 3.5.1+galaxy1',
    'iuc/ggplot2_point/ggplot2_point 3.3.5+galaxy0',
  ],
  'Collection Operations': ['imgteam/unzip/unzip', 'nml/collapse_collections/collapse_dataset 5.1.0'],
  'Get Data': ['iuc/sra_tools/fasterq_dump 3.1.1+galaxy1'],
  Mapping: ['devteam/bwa/bwa', 'devteam/bwa/bwa_mem 0.7.19', 'iuc/bwa_mem2/bwa_mem2'],
  'SAM/BAM': [
    'devteam/picard/picard_MarkDuplicates 3.1.1.0',
    'devteam/samtools_stats/samtools_stats 2.0.5',
    'iuc/samtools_view/samtools_view 1.20+galaxy3',
  ],
  'Variant calling': [
    'iuc/lofreq_call/lofreq_call 2.1.5+galaxy3',
    'iuc/lofreq_indelqual/lofreq_indelqual 2.1.5+galaxy1',
    'iuc/lofreq_viterbi/lofreq_viterbi 2.1.5+galaxy0',
    'iuc/snpeff/snpEff',
    'iuc/snpeff/snpEff_build_gb',
    'iuc/snpeff_sars_cov_2/snpeff_sars_cov_2 4.5covid19',
    'iuc/snpsift/snpSift_extractFields 4.3+t.galaxy0',
  ],
};
