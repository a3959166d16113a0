/**
 * The less common datatypes of Galaxy's registry in compact form, with names, parents and EDAM terms. MIME types are
 * inherited.
 * Each line has the parent, the Python module, and datatypes as `extension:Class:format:data`, where the last two are
 * EDAM numbers. An omitted class name is derived from the extension.
 */
const REST = `
# Texts
txt text arff:Arff:3581 prm:Prm iqtree:IQTree tool_markdown pov paf:Paf taf:Taf gfa2:Gfa2 castep:Castep
txt text param:Param
txt text den_fmt:FormattedDensity ctl.result:CTLresult pithya.property:PithyaProperty pithya.model:PithyaModel
txt text bcsl.model:BCSLmodel storm.sample:StormSample storm.check:StormCheck snpeffdb:SnpEffDb:3624
txt text snpsiftdbnsfp:SnpSiftDbNSFP
json text imgt.json:ImgtJson cytoscapejson:CytoscapeJson vitessce.json:VitessceJson auspice.json:AuspiceJson
json text pithya.result:PithyaResult
json text bcsl.ts:BCSLts sourmash.sig:SourmashSignature expression.json:ExpressionJson
json text data_manager_json:DataManagerJson
json text d3_hierarchy freq.json rmsx.json varri.json hyphy_results.json hivtrace mzqc anvio_state
json triples jsonld:Jsonld::582
yaml text hexrd.yml
html assembly velvet:Velvet
html genetics rgenetics:Rgenetics rexpbase:RexpBase ideaspre:IdeasPre
rgenetics genetics lped:Lped pbed:Pbed fped:Fped pphe:Pphe fphe:Fphe phe:Phe ldindep:ldIndep snptest:Snptest
rgenetics genetics eigenstratgeno:Eigenstratgeno eigenstratpca:Eigenstratpca snpmatrix:SNPMatrix
rexpbase genetics affybatch:Affybatch eset:Eset malist:MAlist
html text hocr:Hocr ludwig_report.html immuneml_receptors.html
txt data asn1:GenericAsn1:1966:849 linecount:LineCount rmd graph_dot toml hdr feffit beast.trees mothur.tre
txt data source.h source.c source.cpp source.py source.go source.rs source.cs gatk_interval gatk_report hhr gaf
txt data sirius.ms mfa.dict
txt data top prmtop itp mdp ndx xvg inpcrd
asn1 data maskinfo-asn1 pssm-asn1
txt larch inp:FEFFInput
txt speech textgrid:TextGrid par:BPF
txt xps vamas:Vamas::2536
txt images star:Star laj:Laj
# XML and triples
xml xml dzi:Dzi sbml:Sbml:2585:2024 owl:Owl:3262 page.xml:PageXml alto:Alto abbyy.xml:AbbyyXml memexml:MEMEXml
xml xml cisml:CisML tei:Tei xsd percout
xml images gii:Gifti
xml graph xgmml:Xgmml
xml triples rdf:Rdf:3261:582
txt triples ttl:Turtle:3255:582 nt:NTriples:3256:582 n3:N3:3257:582 sbol:Sbol:3725:582
data triples triples:Triples:2376:582
binary triples hdt:HDT:2376:582
# Sequences and alignments
txt sequence csfasta:csFasta:3589:2044 fastg:Fastg:3823:2044 memepsp:MemePsp::2044 dbn:DotBracket:1457:880
txt sequence fqtoc:SequenceSplitLocations
txt sequence mafcustomtrack:MafCustomTrack
fasta sequence a2m a3m mothur.align
txt proteomics peff:PEFF::2044
txt qualityscore qual:QualityScore:3606:2048
qual qualityscore qualsolid:QualityScoreSOLiD:3610 qualsolexa:QualityScoreSolexa:3608
qual qualityscore qualillumina:QualityScoreIllumina:3609
txt chain chain:Chain:3982 ucsc.net:Net:3983
txt msa hmm2:Hmmer2:3328:1364 cm:InfernalCM xmfa:MauveXmfa msf:Msf:1947:863
txt annotation snaphmm:SnapHmm::1364
txt assembly afg:Amos:3582:925 sequences:Sequences:1929:925 roadmaps:Roadmaps:2561
# Tables
tabular tabular ct:ConnectivityTable:3309 psl:Psl:3007 elandmulti:ElandMulti fli:FeatureLocationIndex
tabular tabular taxonomy:Taxonomy
tabular tabular 4dn_pairs:FourDNPairs 4dn_pairsam:FourDNPairsam sra_manifest.tabular:SraManifest
txt tabular mtx:MatrixMarket:3475 cmap:CMAP:3475
csv tabular geocsv:GeoCSV sp gds feff
tsv tabular intermine_tabular anvio_variability
tabular tabular fai picard_interval_list gatk_dbsnp gatk_tranche gatk_recal cnn cns cnr mrm percin hardklor kronik
tabular tabular ffindex dbnsfp.tabular
tabular tabular flowtext flowclr flowmfi flowstat1 flowstat2 flowstat3 flowscore metacyto_clr.txt mothur.otu.corr
tabular tabular hexrd.accepted_orientations
tabular tabular alohomora_map alohomora_maf alohomora_ped linkage_pedin allegro_ihaplo allegro_descent
tabular tabular dada2_sequencetable dada2_uniques
tabular interval customtrack:CustomTrack:3588 scidx:ScIdx
interval interval chrint:ChromatinInteractions interval_tabix.gz:IntervalTabix:3616
interval_tabix.gz interval juicer_medium_tabix.gz:JuicerMediumTabix bed_tabix.gz:BedTabix gff_tabix.gz:GffTabix
bed interval bedstrict:BedStrict:3584 probed:ProBed:3827
tabular goldenpath agp:GoldenPath:3693
tabular chrominfo len:ChromInfo
tabular metacyto metacyto_summary.txt:mSummary metacyto_stats.txt:mStats
tabular qiime2 qiime2.tabular:QIIME2Metadata
tabular graph sif:Sif
tabular genetics gg:GenomeGraphs pheno:Pheno
txt genetics alohomora_gts:GenotypeMatrix linkage_datain:DataIn linkage_map:MarkerMap allegro_fparam:AllegroLOD
tabular plant_tribes ptkscmp:PlantTribesKsComponents
txt plant_tribes smat:Smat
txt microarrays gal:Gal:3829:3110 gpr:Gpr:3829:3110
txt mothur mothur.otu:Otu mothur.oligos:Oligos mothur.filter:LaneMask mothur.dist:DistanceMatrix
mothur.otu mothur mothur.list mothur.sabund:Sabund mothur.shared:GroupAbund
mothur.sabund mothur mothur.rabund
mothur.shared mothur mothur.relabund
mothur.dist mothur mothur.lower.dist:LowerTriangleDistanceMatrix mothur.square.dist:SquareDistanceMatrix
mothur.square.dist mothur mldist
tabular mothur mothur.pair.dist:PairwiseDistanceMatrix mothur.map:SecondaryStructureMap mothur.names:Names
tabular mothur mothur.summary:Summary
tabular mothur mothur.groups:Group mothur.accnos:AccNos mothur.otulabels:AccNos mothur.align.check:AlignCheck
tabular mothur mothur.freq:Frequency
tabular mothur mothur.align.report:AlignReport mothur.quan:Quantile mothur.axes:Axes mothur.sff.flow:SffFlow
tabular mothur mothur.count_table:CountTable
tabular mothur mothur.ref.taxonomy:RefTaxonomy mothur.cons.taxonomy:ConsensusTaxonomy
tabular mothur mothur.tax.summary:TaxonomySummary
mothur.groups mothur mothur.design
mothur.quan mothur mothur.filtered.quan mothur.masked.quan mothur.filtered.masked.quan
mothur.ref.taxonomy mothur mothur.seq.taxonomy mothur.rdp.taxonomy
# Molecules, crystals, solids
txt molecules mol2:MOL2 fps:FPS drf:DRF phar:PHAR pdbqt:PDBQT pqr:PQR cell:Cell cif:CIF xyz:XYZ magres:Magres gro:GRO
txt molecules grd:grd
xyz molecules extxyz:ExtendedXYZ
tabular molecules inchi:InChI
xml molecules cml:CML
binary molecules obfs:OBFS grd.tgz:grdtgz
txt constructive_solid_geometry plyascii:PlyAscii vtkascii:VtkAscii vtpascii:VtpAscii neper.tess:NeperTess
txt constructive_solid_geometry neper.points:NeperPoints
txt constructive_solid_geometry neper.mscell:NeperMultiScaleCell gmsh.geo:GmshGeo zset.geof:ZsetGeof
txt constructive_solid_geometry gocad.sg:GocadSGrid
txt constructive_solid_geometry feflow.fem:FeflowFem raster.asc:AsciiRaster
tabular constructive_solid_geometry neper.points.tsv:NeperPointsTabular
xml constructive_solid_geometry vtkxml:VtkXml
binary constructive_solid_geometry plybinary:PlyBinary vtkbinary:VtkBinary vtpbinary:VtpBinary neper.tesr:NeperTesr
binary constructive_solid_geometry gmsh.msh:GmshMsh stl:STL
# Mass spectra
xml proteomics pepxml:PepXml:3655:2536 protxml:ProtXML::2536 mascotxml:MascotXML::2536 mzxml:MzXML:3654:2536
xml proteomics mzdata:MzData:3245:2536
xml proteomics mzid:MzIdentML:3247:2536 mzq:MzQuantML:3248:2536 traml:TraML:3246:2536 trafoxml:TrafoXML::2536
xml proteomics idxml:IdXML::2536
xml proteomics featurexml:FeatureXML::2536 consensusxml:ConsensusXML::2536 tandem:TandemXML:3711:2536
xml proteomics uniprotxml:UniProtXML::2536
xml proteomics xquest.xml:XquestXML::2536 spec.xml:XquestSpecXML::2536 qcml:QCML::2536 nmrml:NmrML::2536
xml proteomics paramxml:ParamXml::2536
pepxml proteomics raw_pepxml peptideprophet_pepxml interprophet_pepxml
txt proteomics mgf:Mgf:3651:2536 ms2:Ms2 msp:Msp splib_noindex:SPLibNoIndex mascotdat:MascotDat:3713:2536
txt proteomics mztab:MzTab:3681:2536 mzspeclib.txt:MzSpecLibTxt
msp proteomics splib:SPLib
mztab proteomics mztab2:MzTab2
json proteomics mzspeclib.json:MzSpecLibJson
tabular proteomics kroenik:Kroenik peplist:PepList psms:PSMS
tabular proteomics pepxml.tsv:PepXmlReport::2536 protxml.tsv:ProtXmlReport::2536
txt proteomics dta:Dta:3475 dta2d:Dta2d:3475 edta:Edta:3475
binary proteomics thermo.raw:ThermoRAW:3712:2536 wiff:Wiff:3710:2536 wiff2:Wiff2:3710:2536 imzml:ImzML:3682
binary proteomics hlf:XHunterAslFormat sf3:Sf3
# HDF5, SQLite, archives
h5 binary mcool:MCool h5mlm:H5MLM hexrd.materials.h5:HexrdMaterials netcdf4:NetCDF4 scool h5mu mz5 mzmlb mbi
h5 xps nxxps:NXxps
sqlite binary mz.sqlite:MzSQlite mzlite:Mzlite osw:OSW pqp:PQP sqmass:SQmass blib:BlibSQlite dlib:DlibSQlite
sqlite binary elib:ElibSQlite idpdb:IdpDB
sqlite binary gemini.sqlite:GeminiSQLite:3622:3498 chira.sqlite:ChiraSQLite cuffdiff.sqlite:CuffDiffSQlite
sqlite binary gafa.sqlite:GAFASQLite
sqlite binary ncbitaxonomy.sqlite:NcbiTaxonomySQlite
binary binary postgresql:PostgresqlArchive mongodb:MongoDBArchive searchgui_archive:SearchGuiArchive meryldb:Meryldb
binary binary visium.tar.gz:Visium
mongodb binary genenotebook:GeneNoteBook
tar binary fast5.tar:Fast5Archive brukerbaf.d.tar:BafTar:3712:2536 agilentbrukeryep.d.tar:YepTar:3712:2536
tar binary brukertdf.d.tar:TdfTar:3712:2536
tar binary agilentmasshunter.d.tar:MassHunterTar:3712:2536 watersmasslynx.raw.tar:MassLynxTar:3712:2536
tar binary wiff.tar:WiffTar:3712:2536
tar binary wiff2.tar:Wiff2Tar:3712:2536 colab.tar fastk_ktab_tar
fast5.tar binary fast5.tar.gz:Fast5ArchiveGz fast5.tar.bz2:Fast5ArchiveBz2 fast5.tar.xz:Fast5ArchiveXz
zip binary zarr.zip:CompressedZarrZipArchive spatialdata.zip:SpatialData ncbi_genome_dataset.zip pptx:Pptx
zip binary mfa_acoustic_model.zip mfa_corpus.zip mfa_g2p_model.zip mfa_language_model.zip mfa_tokenizer_model.zip
zip binary mfa_textgrids.zip
zarr.zip binary ome_zarr.zip:CompressedOMEZarrZipArchive
zip qiime2 qza:QIIME2Artifact qzv:QIIME2Visualization
npz binary hexrd.images.npz:HexrdImagesNpz hexrd.eta_ome.npz:HexrdEtaOmeNpz hexrd.scored_orientations.npz
binary binary bgzip gwas_bgzip gwas_tabix.gz vg peptideshaker_archive deeptools_compute_matrix_archive
binary binary deeptools_coverage_matrix
binary annotation augustus:Augustus::950
binary larch prj:AthenaProject
binary binary tgz toolshed.gz warc.gz:Warc
# Other bytes
unsorted.bam binary qname_input_sorted.bam:BamInputSorted
bam binary probam:ProBam:3826
bcf binary bcf_bgzip
binary binary bcf_uncompressed:BcfUncompressed:3020:3498 asn1-binary:GenericAsn1Binary:1966:849 idat:Idat:2058:2603
binary binary cel:Cel:1638:3110
asn1-binary binary maskinfo-asn1-binary
binary binary jp2:JP2 daa:DAA rma6:RMA6 dmnd:DMND hic:Hic grib:Grib bref3:Bref3 pod5:Pod5 npy:Numpy fits:FITS
binary binary pretext:Pretext icm:ICM::950
binary binary trr:Trr xtc:Xtc cpt:Cpt edr:Edr dcd:Dcd::3842 vel:Vel msh:MashSketch excel.xls:ExcelXls:3468
binary binary safetensors:Safetensors
excel.xls binary xls
binary binary oxlicg:OxliCountGraph oxling:OxliNodeGraph oxlits:OxliTagSet oxlist:OxliStopTags oxliss:OxliSubset
binary binary oxligl:OxliGraphLabels
binary binary hep.root arrow cxb las laz pnts hdf4 jellyfish fastk_ktab fastk_hist fastk_prof interval_index odgi
binary binary vg.loci vg.dist
binary binary vg.snarls vg.gamp vg.min vg.zipcodes vg.gg gbz gbwt hal hal.pg hal.hg xg gam protobuf2 protobuf3 onnx
binary binary bus kallisto.idx
binary binary tpr cps rdock_as rrd ckpt bil bcsp rd mlmodel deacon.idx tfevents:TensorBoardEvents
rdata binary rdata.sce rdata.xcms.raw rdata.msnbase.raw rdata.xcms.findchrompeaks rdata.xcms.group rdata.xcms.retcor
rdata binary rdata.xcms.fillpeaks
rdata binary rdata.camera.positive rdata.camera.negative rdata.camera.quick flowframe fsom flowset
rds binary phyloseq ampvis2 dada2_dada dada2_errorrates dada2_mergepairs
binary tracks genetrack:GeneTrack:2919:3002
binary flow fcs:FCS
binary gis shp:Shapefile
# Pictures, sound and film
tiff images ome.tiff:OMETiff tif tf2 tf8 btf svs scn bif amnisflow.cif
data images dcm:Dicom::2968 im:Im:3593:2968 pcd:Pcd:3594:2968 pcx:Pcx:3595:2968 ppm:Ppm:3596:2968 psd:Psd:3597:2968
data images xbm:Xbm:3598:2968
data images xpm:Xpm:3599:2968 rgb:Rgb:3600:2968 pbm:Pbm:3601:2968 pgm:Pgm:3602:2968 rast:Rast:3605:2968
data images nrrd:Nrrd:3547:2968
data images vms:Hamamatsu:3547:2968 mrxs:Mirax:3547:2968 svslide:Sakura:3547:2968
vms images vmu ndpi
nrrd images nhdr
data images gmaj.zip:Gmaj
data sequence rna_eps:RNADotPlotMatrix:3466
binary images tck:Tck trk:Trk mrc:Mrc2014 nii1:Nifti1 nii2:Nifti2 analyze75:Analyze75
binary media wav:Wav mp3:Mp3 ogg:Ogg wma:Wma flac:Flac m4a:M4a mkv:Mkv mp4:Mp4 flv:Flv mpg:Mpg mov:Mov avi:Avi wmv:Wmv
binary media webm:Webm
# Folders
data data directory:Directory ffdata
directory data bwa_index bwa_mem2_index egapx_local_cache lexicmap_index kmindex
zarr images ome_zarr:OMEZarr
# Databases and indexes of several files
data blast blastdbn:BlastNucDb blastdbp:BlastProtDb blastdbd:BlastDomainDb lastdb:LastDb
data blast blastdbn5:BlastNucDb5 blastdbp5:BlastProtDb5 blastdbd5:BlastDomainDb5
data spaln spalndbnp:SpalnNuclDb spalndba:SpalnProtDb
data isa isa-tab:IsaTab isa-json:IsaJson
data hdf5 rdata.se:HDF5SummarizedExperiment
data data anvio_classifier
html anvio anvio_composite:AnvioComposite
anvio_composite anvio anvio_db:AnvioDB anvio_cog_profile anvio_pfam_profile
anvio_db anvio anvio_contigs_db:AnvioContigsDB anvio_genomes_db:AnvioGenomesDB anvio_pan_db:AnvioPanDB
anvio_db anvio anvio_profile_db:AnvioProfileDB anvio_samples_db:AnvioSamplesDB anvio_structure_db:AnvioStructureDB
html ngsindex bowtie_base_index:BowtieBaseIndex bowtie_color_index:BowtieColorIndex
html neo4j neostore:Neo4jDB neostore.zip:Neo4jDBzip
html tracks trackhub:UCSCTrackHub
html binary ludwig_model:LudwigModel
# What EMBOSS writes
txt emboss btwisted cai cat_db charge checktrans chips codcmp coderet compseq cpgplot cpgreport cusp cut
txt emboss dan digest dreg einverted epestfind equicktandem est2genome etandem freak fuzznuc fuzzpro
txt emboss fuzztran garnier geecee helixturnhelix hmoment isochore match nametable needle newcpgreport
txt emboss newcpgseek noreturn palindrome pepcoil pepinfo pepstats polydot preg prettyseq primersearch
txt emboss showfeat showorf sixpack strider supermatcher syco textsearch vectorstrip wobble wordcount
txt emboss dbmotif diffseq excel feattable motif regions seqtable simple table tagseq acedb codata fitch
txt emboss gcg hennig86 ig jackknifer jackknifernon mega meganon ncbi nexus nexusnon phylipnon pir staden
txt emboss swiss markx0 markx1 markx10 markx2 markx3 pair score srs srspair
`;

export interface CompactDatatypeRow {
  extension: string;
  className: string;
  parent: string;
  edamFormat: number | undefined;
  edamData: number | undefined;
  displayInUpload: boolean;
}

/** Datatypes that have compressed variants in Galaxy, in addition to those in datatypes-table.ts. */
const COMPRESSED: Record<string, string> = {
  gz: 'paf taf gfa1 gfa2 axt fasta gtf tar nii1 nii2 gii colab.tar maf mtx 4dn_pairs 4dn_pairsam embl',
  bz2: 'axt fasta fastq fastqsanger fastqsolexa fastqillumina fastqcssanger gff3 maf tar',
};

export const ADDITIONAL_DATATYPES: readonly CompactDatatypeRow[] = [
  ...REST.split('\n').flatMap((line) => {
    const [parent = '', module = '', ...types] = line.split(' ');
    return parent === '' || parent === '#' ? [] : types.map((type) => shortRow(type, parent, module));
  }),
  ...Object.entries(COMPRESSED).flatMap(([suffix, extensions]) =>
    extensions.split(' ').map((extension) => ({
      ...shortRow(`${extension}.${suffix}`, compressedParent(extension, suffix), 'binary'),
    })),
  ),
];

function shortRow(type: string, parent: string, module: string): CompactDatatypeRow {
  const [extension = '', name = defaultClassName(extension), format = '', data = ''] = type.split(':');
  return {
    extension,
    className: `${module === 'emboss' ? 'data' : module}.${name}`,
    parent,
    edamFormat: format === '' ? undefined : Number(format),
    edamData: data === '' ? undefined : Number(data),
    displayInUpload: module !== 'emboss',
  };
}

/**
 * Returns a compressed datatype's parent: FASTQ variants descend from compressed `fastq`, others from `gz` or `bz2`.
 */
function compressedParent(extension: string, suffix: string): string {
  return /^fastq./.test(extension) ? `fastq.${suffix}` : suffix;
}

function defaultClassName(extension: string): string {
  return extension.replace(/(?:^|[._-])(.)/g, (_, first: string) => first.toUpperCase());
}
