# Tool panel sections in order, with Galaxy's ids and names. Hidden tools are listed so that they also have a section.
- id: getext
  name: Get Data
  tools: [upload1, __DATA_FETCH__, ucsc_table_direct1, sra_source, ebi_sra_main]
- id: send
  name: Send Data
  tools: [export_remote]
- id: collection_operations
  name: Collection Operations
  tools:
    [
      __UNZIP_COLLECTION__,
      __ZIP_COLLECTION__,
      __FILTER_FAILED_DATASETS__,
      __KEEP_SUCCESS_DATASETS__,
      __FILTER_EMPTY_DATASETS__,
      __FILTER_NULL__,
      __FLATTEN__,
      __MERGE_COLLECTION__,
      __RELABEL_FROM_FILE__,
      __FILTER_FROM_FILE__,
      __SORTLIST__,
      __TAG_FROM_FILE__,
      __BUILD_LIST__,
      __EXTRACT_DATASET__,
      __HARMONIZELISTS__,
      __APPLY_RULES__,
      __DUPLICATE_FILE_TO_COLLECTION__,
      __CROSS_PRODUCT_FLAT__,
      __CROSS_PRODUCT_NESTED__,
      __SPLIT_PAIRED_AND_UNPAIRED__,
      __NEST__,
      __CONVERT_SAMPLE_SHEET__,
      __SAMPLE_SHEET_TO_TABULAR__,
    ]
- id: expression_tools
  name: Expression Tools
  tools: [param_value_from_file, pick_value]
- id: textutil
  name: Text Manipulation
  tools:
    [
      cat1,
      cat,
      Cut1,
      Paste1,
      mergeCols1,
      addValue,
      Add_a_column1,
      Convert characters1,
      ChangeCase,
      trimmer,
      datamash_transpose,
      wc_gnu,
      Show beginning1,
      head,
      Remove beginning1,
      tail1,
      Show tail1,
      random_lines1,
      createInterval,
      secure_hash_message_digest,
    ]
- id: filter
  name: Filter and Sort
  tools:
    [
      Filter1,
      sort1,
      Grep1,
      Extract_features1,
      gff_filter_by_attribute,
      gff_filter_by_feature_count,
      gtf_filter_by_attribute_values_list,
    ]
- id: group
  name: Join, Subtract and Group
  tools: [join1, comp1, Grouping1]
- id: bxops
  name: Operate on Genomic Intervals
  tools: [wiggle2simple1, gene2exon1]
- id: stats
  name: Statistics
  tools: [Summary_Statistics1, Count1]
- id: fasta_fastq
  name: FASTA/FASTQ
  tools: [fastqc, fastp, seqtk_seq, seqtk_sample, seqtk_subseq, seqtk_trimfq, seqtk_mergepe, seqtk_comp]
- id: sam_bam
  name: SAM/BAM
  tools:
    [
      samtools_view,
      samtools_sort,
      samtools_merge,
      samtools_index,
      samtools_flagstat,
      samtools_stats,
      samtools_idxstats,
      samtools_depth,
      samtools_fastx,
    ]
- id: mapping
  name: Mapping
  tools: [bwa_mem, bwa_index, bowtie2, minimap2]
- id: variant_calling
  name: Variant calling
  tools:
    [bcftools_mpileup, bcftools_call, bcftools_filter, bcftools_norm, bcftools_view, bcftools_stats, bcftools_consensus]
- id: bed
  name: BED
  tools:
    [
      bedtools_intersectbed,
      bedtools_mergebed,
      bedtools_sortbed,
      bedtools_coveragebed,
      bedtools_genomecoveragebed,
      bedtools_getfastabed,
      bedtools_bamtobed,
    ]
- id: convert
  name: Convert Formats
  tools:
    [
      bed2gff1,
      gff2bed1,
      wig_to_bigWig,
      bed_to_bigBed,
      CONVERTER_gz_to_uncompressed,
      CONVERTER_bz2_to_uncompressed,
      CONVERTER_uncompressed_to_gz,
      csv_to_tabular,
      tabular_to_csv,
      CONVERTER_clean_table,
      CONVERTER_aligned_table,
      CONVERTER_fasta_to_tabular,
      CONVERTER_interval_to_bed_0,
      CONVERTER_gff_to_bed_0,
      CONVERTER_to_coordinate_sorted_bam,
      CONVERTER_to_qname_sorted_bam,
      CONVERTER_bam_to_sam,
      CONVERTER_vcf_to_vcf_bgzip_0,
      CONVERTER_interval_to_bedstrict_0,
      CONVERTER_interval_to_bed6_0,
      CONVERTER_interval_to_bed12_0,
      CONVERTER_wig_to_bigwig,
      CONVERTER_bedgraph_to_bigwig,
      CONVERTER_bed_to_gff_0,
      CONVERTER_fasta_to_len,
      CONVERTER_fasta_to_fai,
      CONVERTER_fasta_to_bowtie_base_index,
      CONVERTER_fasta_to_bowtie_color_index,
      CONVERTER_sam_to_unsorted_bam,
      CONVERTER_Bam_Bai_0,
      CONVERTER_interval_to_bgzip_0,
      CONVERTER_interval_to_tabix_0,
      CONVERTER_bed_to_fli_0,
      CONVERTER_bed_gff_or_vcf_to_bigwig_0,
      CONVERTER_parquet_to_csv,
      CONVERTER_fasta_to_2bit,
      CONVERTER_ref_to_seq_taxomony,
      CONVERTER_bam_to_bigwig_0,
      CONVERTER_bcf_uncompressed_to_bcf,
      CONVERTER_biom,
      CONVERTER_maf_to_fasta_0,
      CONVERTER_maf_to_interval_0,
      CONVERTER_molecules,
      CONVERTER_picard_interval_list_to_bed6,
      CONVERTER_wiggle_to_interval_0,
    ]
- id: test
  name: Test Tools
  hidden: true
  tools: [cat_data_and_sleep, cat_list, multi_data_param, create_2, job_properties, secret_tool]
