import { describe, expect, it } from 'vitest';
import { canPluginShowDatatype, parsePluginXml } from '../../../../../node/data/visualizations/plugin-xml.js';

const XML = `<?xml version="1.0"?>
<!DOCTYPE visualization SYSTEM "../../visualization.dtd">
<visualization name="Lines &amp; Bars" embeddable="true">
  <description> Draws. </description>
  <tags><tag>Chart</tag><tag>Plot</tag></tags>
  <data_sources><data_source>
    <model_class>HistoryDatasetAssociation</model_class>
    <test test_attr="ext">tabular</test><test test_attr="ext">csv</test>
  </data_source></data_sources>
  <params><param required="true">dataset_id</param><param default="x">other</param></params>
  <entry_point entry_point_type="script" src="index.js" css="index.css" />
  <specs><variant>box</variant></specs>
  <settings>
    <input><name>kind</name><type>select</type><value></value>
      <data><data><label>One</label><value>1</value></data><data><label>Two</label><value>2</value></data></data>
    </input>
    <input><name>size</name><type>text</type></input>
  </settings>
  <tests><test><param name="dataset_id" value="1.csv" /></test></tests>
  <help format="markdown"><![CDATA[# What <b>is</b> it?]]></help>
</visualization>`;

describe('visualisation plugin XML', () => {
  it('is parsed into its name, data sources and JSON form definitions', () => {
    expect(parsePluginXml('lines', XML, 'lines.xml')).toEqual({
      name: 'lines',
      title: 'Lines & Bars',
      description: 'Draws.',
      embeddable: true,
      hidden: false,
      help: '# What <b>is</b> it?',
      tags: ['Chart', 'Plot'],
      dataSources: [
        {
          modelClass: 'HistoryDatasetAssociation',
          tests: [
            { attr: 'ext', type: 'eq', result: 'tabular' },
            { attr: 'ext', type: 'eq', result: 'csv' },
          ],
        },
      ],
      params: {
        dataset_id: { type: 'str', required: true },
        other: { type: 'str', required: false, default: 'x' },
      },
      entry: { src: 'index.js', css: 'index.css' },
      specs: { variant: 'box' },
      settings: [
        {
          name: 'kind',
          type: 'select',
          value: null,
          data: [
            { label: 'One', value: '1' },
            { label: 'Two', value: '2' },
          ],
        },
        { name: 'size', type: 'text' },
      ],
      tracks: null,
      tests: [{ param: { name: 'dataset_id', value: '1.csv' } }],
    });
  });

  it('offers the plugin only for the exact datatypes listed', () => {
    const plugin = parsePluginXml('lines', XML, 'lines.xml');
    expect(
      plugin && ['tabular', 'csv', 'bed', 'tabular.gz'].map((extension) => canPluginShowDatatype(plugin, extension)),
    ).toEqual([true, true, false, false]);
  });

  it('does not offer the plugin for excluded datatypes', () => {
    const plugin = parsePluginXml('lines', XML, 'lines.xml', ['csv']);
    expect(plugin && ['tabular', 'csv'].map((extension) => canPluginShowDatatype(plugin, extension))).toEqual([
      true,
      false,
    ]);
  });

  it('skips a disabled plugin', () => {
    expect(parsePluginXml('lines', XML.replace('embeddable', 'disabled'), 'lines.xml')).toBeUndefined();
  });
});
