/**
 * Maps package names (mostly conda's) to the programs whose presence on PATH shows that the package is installed. An
 * unlisted package is looked up by its own name; an empty list means that there is no program to check.
 */
export const EXECUTABLES_BY_CONDA_PACKAGE: ReadonlyMap<string, readonly string[]> = new Map(
  Object.entries({
    // Programs of the general system utility packages.
    coreutils: ['sort', 'cut'],
    diffutils: ['diff'],
    findutils: ['find'],
    ghostscript: ['gs'],
    graphviz: ['dot'],
    imagemagick: ['convert'],
    p7zip: ['7z'],
    zlib: [],
    // Programs of the programming language packages.
    openjdk: ['java'],
    'java-jdk': ['java'],
    nodejs: ['node'],
    python: ['python3|python'],
    'r-base': ['Rscript'],
    r: ['Rscript'],
    // Programs of the bioinformatics packages.
    abyss: ['abyss-pe'],
    ambertools: ['antechamber'],
    bbmap: ['bbmap.sh'],
    bftools: ['bfconvert'],
    'biom-format': ['biom'],
    blast: ['blastn'],
    'blast+': ['blastn'],
    'blast-legacy': ['blastall'],
    'ncbi-blast+': ['blastn'],
    bandage: ['Bandage|bandage'],
    bowtie: ['bowtie', 'bowtie-build'],
    bowtie2: ['bowtie2', 'bowtie2-build'],
    'cd-hit': ['cd-hit|cdhit', 'cd-hit-est|cdhit-est'],
    clustalw: ['clustalw2|clustalw'],
    deeptools: ['bamCoverage'],
    diamond: ['diamond|diamond-aligner'],
    emboss: ['needle', 'seqret'],
    'entrez-direct': ['esearch'],
    fasttree: ['FastTree|fasttree'],
    fasta3: ['fasta36|fasta3'],
    fastx_toolkit: ['fastx_trimmer'],
    gatk4: ['gatk'],
    glimmer: ['glimmer3|tigr-glimmer'],
    gromacs: ['gmx'],
    hisat2: ['hisat2', 'hisat2-build'],
    hmmer: ['hmmsearch'],
    hmmer2: ['hmm2search|hmmsearch'],
    htseq: ['htseq-count'],
    htslib: ['bgzip', 'tabix'],
    tabix: ['bgzip', 'tabix'],
    igblast: ['igblastn'],
    infernal: ['cmsearch'],
    iqtree: ['iqtree2|iqtree|iqtree3'],
    krona: ['ktImportText'],
    last: ['lastal'],
    mrbayes: ['mb'],
    mummer: ['nucmer'],
    mummer4: ['nucmer'],
    openbabel: ['obabel'],
    picard: ['picard|PicardCommandLine'],
    prinseq: ['prinseq-lite.pl|prinseq-lite'],
    quast: ['quast.py|quast'],
    raxml: ['raxmlHPC|raxmlHPC-PTHREADS'],
    rseqc: ['bam_stat.py'],
    'sickle-trim': ['sickle'],
    snpeff: ['snpEff|snpeff'],
    snpsift: ['SnpSift|snpSift|snpsift'],
    spades: ['spades.py|spades'],
    'sra-tools': ['fasterq-dump|fastq-dump'],
    star: ['STAR'],
    subread: ['featureCounts'],
    transdecoder: ['TransDecoder.LongOrfs'],
    trimmomatic: ['trimmomatic|TrimmomaticPE'],
    'trim-galore': ['trim_galore'],
    trinity: ['Trinity'],
    'ucsc-bedgraphtobigwig': ['bedGraphToBigWig'],
    'ucsc-bedtobigbed': ['bedToBigBed'],
    'ucsc-bigwigtobedgraph': ['bigWigToBedGraph'],
    'ucsc-fatotwobit': ['faToTwoBit'],
    'ucsc-twobittofa': ['twoBitToFa'],
    'ucsc-wigtobigwig': ['wigToBigWig'],
    vcflib: ['vcffilter'],
    velvet: ['velveth', 'velvetg'],
    viennarna: ['RNAfold'],
  }),
);

/** The programs above that a distribution has renamed, with the names by which wrappers call them. */
export const ORIGINAL_NAMES_BY_PROGRAM: ReadonlyMap<string, string> = new Map(
  Object.entries({
    cdhit: 'cd-hit',
    'cdhit-est': 'cd-hit-est',
    clustalw: 'clustalw2',
    'diamond-aligner': 'diamond',
    fasttree: 'FastTree',
    PicardCommandLine: 'picard',
    'prinseq-lite': 'prinseq-lite.pl',
    quast: 'quast.py',
    snpeff: 'snpEff',
    snpSift: 'SnpSift',
    snpsift: 'SnpSift',
    spades: 'spades.py',
  }),
);

/** Maps library name patterns to their language's interpreter, which is checked because libraries are not on PATH. */
export const INTERPRETERS_BY_PACKAGE_PATTERN: ReadonlyMap<RegExp, readonly string[]> = new Map([
  [/^(r|bioconductor)-/, ['Rscript']],
  [/^perl-/, ['perl']],
  [/^python-/, ['python3|python']],
]);

/**
 * Native libraries with no program to check. They are assumed to be installed with the programs that need them. `lib…`
 * packages and fonts need no entry.
 */
export const ASSUMED_NATIVE_LIBRARY_PACKAGES: ReadonlySet<string> = new Set(
  (
    'freetype fontconfig cairo pango harfbuzz gdk-pixbuf gtk2 gtk3 glib atk pixman giflib jpeg openjpeg tk tcl readline ' +
    'ncurses gsl fftw hdf5 netcdf4 blas lapack openblas atlas mkl boost boost-cpp eigen gmp mpfr mpc zlib xz ' +
    'lzo snappy expat openssl ca-certificates krb5 icu sparsehash tbb arpack suitesparse ' +
    'gcc_impl_linux-64 llvm-openmp openmp mesa mesalib qt qt-main pyqt poppler-data tzdata font-ttf-dejavu-sans-mono ' +
    'dejavu-fonts-ttf xerces-c xorg metis armadillo sdsl-lite cudatoolkit cudnn nccl ' +
    'udunits2 proj geos glpk'
  ).split(' '),
);
/** Recognises library and font packages by name: `libpng`, `xorg-libx11`, `font-ttf-inconsolata`, `mscorefonts`. */
export const NATIVE_LIBRARY_PACKAGE_PATTERN =
  /^(?:lib(?!reoffice|stree)|xorg-|font-|fonts-)|fonts$|-(?:devel|dev|headers|static)$/;

/** Python packages that do not install a program of the same name. */
export const PYTHON_PACKAGES_WITHOUT_PROGRAM: ReadonlySet<string> = new Set(
  (
    'bcbiogff bcbio-gff ' +
    'biopython numpy scipy pandas matplotlib seaborn pysam pyyaml requests lxml six bx-python h5py scikit-learn ' +
    'scikit-image pillow networkx anndata scanpy jinja2 openpyxl pyfaidx pybigwig statsmodels sqlalchemy ' +
    'python-dateutil beautifulsoup4 plotly tifffile intervaltree regex simplejson future pyteomics rdkit ' +
    'setuptools pip attrs click docopt tqdm joblib numba cython dask xarray zarr pyarrow fastparquet tables pytables ' +
    'natsort colorama tabulate xlrd xlsxwriter xlwt psutil pillow imageio opencv opencv-python py-opencv torch pytorch ' +
    'tensorflow keras xgboost lightgbm shap umap-learn leidenalg louvain python-louvain igraph python-igraph loompy ' +
    'anndata2ri scvi-tools mudata muon squidpy episcanpy bioblend galaxy-parameters galaxy-ie-helpers ephemeris ' +
    'pybedtools pyvcf pyvcf3 cyvcf2 vcfpy gffutils bcbio-gff mygene ete3 dendropy goatools ' +
    'logomaker prettytable markdown mistune docutils jsonschema ruamel.yaml ruamel_yaml configparser ' +
    'argparse enum34 functools32 lockfile pycurl urllib3 certifi chardet httplib2 boto boto3 s3fs fsspec aiohttp ' +
    'sqlite-utils mysqlclient psycopg2 pymysql mysql-connector-python rpy2 bokeh holoviews altair plotnine ggplot ' +
    'adjusttext matplotlib-base matplotlib-venn upsetplot cartopy shapely geopandas fiona rasterio pyproj netcdf4-python ' +
    'cftime iris nibabel simpleitk giatools scikit-bio scikit-learn-extra imbalanced-learn hdbscan mlxtend eli5 skrebate ' +
    'pymzml spectrum_utils matchms ms2deepscore mdtraj mdanalysis parmed ase pymatgen openmm ' +
    'dna_features_viewer pycirclize pygenomeviz pyranges pyrle ncls hicmatrix pyfasta screed ' +
    'onnx onnxruntime transformers sentencepiece nltk spacy gensim lxml-html-clean defusedxml unidecode zipstream'
  ).split(' '),
);
