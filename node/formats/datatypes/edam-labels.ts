/** The names of the terms of the EDAM ontology (version 1.25) that datatypes refer to. See NOTICE. */

/** Format and data terms share one sequence of numbers. */
const TERMS = `
0006 Data; 0582 Ontology; 0848 Raw sequence; 0849 Sequence record; 0857 Sequence search results;
0863 Sequence alignment; 0872 Phylogenetic tree; 0880 RNA secondary structure; 0924 Sequence trace;
0925 Sequence assembly; 0950 Mathematical model; 0955 Data index; 1196 SMILES;
1255 Sequence features; 1364 Hidden Markov model; 1457 Dot-bracket format; 1460 Protein structure; 1476 PDB; 1632 SCF;
1638 cel; 1910 newick; 1912 Nexus format; 1915 Format; 1927 EMBL format; 1929 FASTA; 1930 FASTQ; 1931 FASTQ-illumina;
1932 FASTQ-sanger; 1933 FASTQ-solexa; 1936 GenBank format; 1947 GCG MSF; 1961 Stockholm format;
1966 ASN.1 sequence format; 1975 GFF3; 1982 ClustalW format; 1997 PHYLIP format; 2024 Enzyme kinetics data;
2044 Sequence; 2048 Report; 2058 Gene expression report format; 2305 GFF; 2306 GTF; 2330 Textual format; 2331 HTML;
2332 XML; 2333 Binary format; 2376 RDF format; 3681 mzTab; 2536 Mass spectrometry data; 2549 OBO;
2561 Sequence assembly format (text); 2572 BAM; 2573 SAM; 2585 SBML; 2603 Expression data;
2919 Sequence annotation track format; 2968 Image; 3000 AB1; 3002 Annotation track; 3003 BED; 3004 bigBed; 3005 WIG;
3006 bigWig; 3007 PSL; 3008 MAF; 3009 2bit; 3013 axt; 3014 LAV; 3015 Pileup; 3016 VCF; 3020 BCF;
3110 Raw microarray data; 3159 phyloXML; 3244 mzML; 3245 Mass spectrometry data format; 3246 TraML; 3247 mzIdentML;
3248 mzQuantML; 3255 Turtle; 3256 N-Triples; 3257 Notation3; 3261 RDF/XML; 3262 OWL/XML; 3284 SFF; 3309 CT; 3327 BAI;
3328 HMMER2; 3329 HMMER3; 3331 BLAST XML results format; 3462 CRAM; 3464 JSON; 3466 EPS; 3467 GIF; 3468 xls; 3475 TSV;
3498 Sequence variations; 3506 docx; 3508 PDF; 3547 Image format; 3579 JPG; 3581 arff; 3582 afg; 3583 bedgraph;
3584 bedstrict; 3585 bed6; 3586 bed12; 3588 customtrack; 3589 csfasta; 3590 HDF5; 3591 TIFF; 3592 BMP; 3593 im;
3594 pcd; 3595 pcx; 3596 ppm; 3597 psd; 3598 xbm; 3599 xpm; 3600 rgb; 3601 pbm; 3602 pgm; 3603 PNG; 3604 SVG;
3605 rast; 3606 Sequence quality report format (text); 3608 qualsolexa; 3609 qualillumina; 3610 qualsolid;
3611 qual454; 3612 ENCODE peak format; 3616 tabix; 3620 xlsx; 3621 SQLite format; 3622 Gemini SQLite format;
3624 snpeffdb; 3650 netCDF; 3651 MGF; 3654 mzXML; 3655 pepXML; 3682 imzML metadata file; 3693 AGP; 3698 SRA format;
3710 WIFF format; 3711 X!Tandem XML; 3712 Thermo RAW; 3713 Mascot .dat file; 3725 SBOL; 3746 BIOM format; 3750 YAML;
3752 CSV; 3814 SDF; 3815 Molfile; 3823 FASTG; 3826 proBAM; 3827 proBED; 3829 GPR; 3842 Molecular simulation data;
3913 Loom; 3975 GFA 1; 3981 TAR format; 3982 CHAIN; 3983 NET; 3987 ZIP format; 3989 GZIP format;
`;

const LABELS = new Map([...TERMS.matchAll(/(\d{4}) ([^;]+);/g)].map(([, number, label]) => [number, label]));

/** Returns the name of a term such as `format_1929`. */
export function getEdamLabel(term: string | undefined): string | undefined {
  return LABELS.get(term?.slice(-4));
}
